import { useSignal } from "@preact/signals";
import { LogIn, LogOut, Network, Plus, Ticket, Trash2 } from "lucide-preact";
import type { Member, MemberGroup } from "../../api/types";
import { founding, joinToken, memberGroupCreation, memberRemoval, memberTurn } from "../../changes/server";
import { memberGroupThing, memberThing } from "../../changes/things";
import { ConfigEditor } from "../../editors/config";
import { Editor, part } from "../../editors/editor";
import { keysOf } from "../../editors/keys";
import { allProjects, useInstances } from "../../live/instances";
import { useMemberGroups, useMembers } from "../../live/lists";
import { useOverview } from "../../live/overview";
import { about, useLive } from "../../live/query";
import { clustered, mayOnServer, session } from "../../live/session";
import { propose, ReviewDialog } from "../../review/review";
import { askName, deleteAction, renameAction } from "../../review/usual_actions";
import { ActionButton, type Offered } from "../../widgets/actions";
import { Badge, Card, Copyable, Empty, Facts, Loaded } from "../../widgets/basics";
import { CapacityMeter, cpuText } from "../../widgets/capacity";
import { openDialog } from "../../widgets/dialog";
import { bound, CheckField, ManyField, TextField, type Value } from "../../widgets/fields";
import { Page, Tabs, useFollowRename } from "../../widgets/page";
import { href } from "../../widgets/router";
import { Table } from "../../widgets/table";
import { descriptionColumn } from "../columns";
import { HostUsage } from "../usage";
import { OpenTokens } from "./certificates";
import { type Issued, issuedToken } from "./token";

function InviteForm() {
  const name = useSignal("");
  const typed = name.value.trim();
  const result = (answer: unknown) => (
    <div class="stack">
      <p>This is shown once. On the new server:</p>
      <Copyable
        label="the command"
        text={`troupe cluster join ${issuedToken({ server_name: typed }, answer as Issued)}`}
      />
    </div>
  );
  return (
    <ReviewDialog
      title="Add a member"
      verb="Create token"
      jobs={typed ? [[joinToken(typed)]] : "Enter the name."}
      result={result}
    >
      <TextField label="Name" of={name} />
    </ReviewDialog>
  );
}

function GroupForm() {
  const [name, description, members] = [useSignal(""), useSignal(""), useSignal<string[]>([])];
  const typed = name.value.trim();
  return (
    <ReviewDialog
      title="Create cluster group"
      verb="Create"
      jobs={typed ? [[memberGroupCreation(typed, description.value, members.value)]] : "Enter the name."}
    >
      <TextField label="Name" of={name} />
      <TextField label="Description" of={description} />
      <ManyField
        label="Members"
        of={members}
        options={(useMembers().data ?? []).map(({ server_name }) => server_name)}
      />
    </ReviewDialog>
  );
}

function RemoveForm({ name }: { name: string }) {
  const force = useSignal(false);
  const option = <CheckField label="Force: the member is permanently lost" of={force} />;
  return (
    <ReviewDialog
      title={`Remove member ${name}`}
      verb="Remove"
      jobs={[[memberRemoval(name, force.value)]]}
      option={option}
      danger
    />
  );
}

function memberActions({ server_name: name, status }: Member): Offered[] {
  if (!mayOnServer("can_edit")) return [];
  return [
    status === "Evacuated"
      ? { label: "Restore", icon: LogIn, run: () => propose("Restore", [[memberTurn(name, "restore")]]) }
      : {
          label: "Evacuate",
          icon: LogOut,
          run: () => propose("Evacuate", [[memberTurn(name, "evacuate")]], { danger: true }),
        },
    renameAction(memberThing(name)),
    { label: "Remove", icon: Trash2, danger: true, run: () => openDialog(<RemoveForm name={name} />) },
  ];
}

const instancesOn = (name: string) => href(["instances"], allProjects, { q: `member:${name}` });

function Members() {
  const instances = useInstances(allProjects).data ?? [];
  const held = ({ server_name }: Member) => instances.filter(({ location }) => location === server_name).length;
  return (
    <>
      <Loaded from={useMembers()}>
        {(rows) => (
          <Table<Member>
            label="Members"
            rows={rows}
            keyOf={({ server_name }) => server_name}
            columns={[
              {
                title: "Name",
                value: (one) => one.server_name,
                cell: (one) => (
                  <a class="named" href={href(["cluster", "members", one.server_name])}>
                    {one.server_name}
                  </a>
                ),
              },
              { title: "Status", value: (one) => one.status, cell: (one) => <Badge text={one.status} /> },
              { title: "Instances", value: held, look: "number" },
              { title: "Roles", value: (one) => one.roles.join(", "), minor: true },
              { title: "Groups", value: (one) => one.groups.join(", "), minor: true },
              { title: "Address", value: (one) => one.url, look: "code", minor: true },
            ]}
            actions={memberActions}
            empty={null}
          />
        )}
      </Loaded>
      <OpenTokens nameOf={({ serverName }) => serverName} />
    </>
  );
}

function Groups() {
  const actions = ({ name }: MemberGroup) =>
    mayOnServer("can_edit") && name !== "default"
      ? [renameAction(memberGroupThing(name)), deleteAction(memberGroupThing(name))]
      : [];
  return (
    <Loaded from={useMemberGroups()}>
      {(rows) => (
        <Table<MemberGroup>
          label="Cluster groups"
          rows={rows}
          keyOf={({ name }) => name}
          columns={[
            { title: "Name", value: ({ name }) => name },
            { title: "Members", value: ({ members }) => members.join(", ") },
            descriptionColumn,
          ]}
          actions={actions}
          empty={null}
        />
      )}
    </Loaded>
  );
}

function Alone() {
  const naming = { title: "Create a cluster", verb: "Create", label: "Member name of this server", change: founding };
  return (
    <Empty title="This server is not in a cluster">
      <p>It can become the first member of a new cluster. Other servers then join with a token.</p>
      {session.value?.rights === "all" && (
        <ActionButton action={{ label: "Create a cluster", icon: Network, run: () => askName(naming) }} />
      )}
    </Empty>
  );
}

export function ClusterPage() {
  const actions = [
    clustered.value &&
      mayOnServer("can_edit") && { label: "Create group", icon: Plus, run: () => openDialog(<GroupForm />) },
    clustered.value &&
      mayOnServer("admin") && {
        label: "Add member",
        icon: Ticket,
        primary: true,
        run: () => openDialog(<InviteForm />),
      },
  ];
  return (
    <Page title="Cluster" actions={actions}>
      {clustered.value ? (
        <Tabs
          at={["cluster"]}
          of={[
            ["Members", () => <Members />],
            ["Groups", () => <Groups />],
          ]}
        />
      ) : (
        <Alone />
      )}
    </Page>
  );
}

/** The only role that users assign. The other roles are sent back unchanged. */
function ChassisRole({ roles }: { roles: Value<string[]> }) {
  const role = "ovn-chassis";
  const isChassis = bound(roles.value.includes(role), (on) => {
    roles.value = [...roles.value.filter((each) => each !== role), ...(on ? [role] : [])];
  });
  const help = "Gateway for OVN networks. If no member has this role, every member can be a gateway.";
  return roles.value.includes("witness") ? null : <CheckField label={`Role ${role}`} help={help} of={isChassis} />;
}

export function MemberPage({ name }: { name: string }) {
  const thing = memberThing(name);
  const query = useLive<Member>(thing.url, about("cluster"));
  const groups = (useMemberGroups().data ?? []).map((one) => one.name);
  useFollowRename("cluster-member", name, undefined, 2);
  const member = query.data;
  const load = useOverview().data?.members.find((one) => one.name === name);
  const writable = ({ description, failure_domain, roles, groups, config }: Member) => ({
    description,
    failure_domain,
    roles,
    groups,
    config,
  });
  return (
    <Page
      title={name}
      within={["cluster", "Cluster"]}
      beside={member && <Badge text={member.status} />}
      actions={member && memberActions(member)}
    >
      {member && (
        <Card title="General">
          <Facts
            of={{
              Message: member.message,
              Address: member.url,
              Roles: member.roles.join(", "),
              Architecture: member.architecture,
              "CPU load": load && <CapacityMeter label="CPU load" of={load.cpu} format={cpuText} reserved />,
              Memory: load && <CapacityMeter label="Memory" of={load.memory} reserved />,
              Instances: <a href={instancesOn(name)}>Instances on {name}</a>,
            }}
          />
        </Card>
      )}
      {member?.status !== "Offline" && session.value?.rights === "all" && (
        <HostUsage member={name} limits={{ cpu: load?.cpu.total, memory: load?.memory.total }} />
      )}
      <Editor thing={thing} query={query} writable={writable} mayEdit={mayOnServer("can_edit")}>
        {(draft) => (
          <>
            <div class="row">
              <TextField label="Description" of={part(draft, "description")} />
              <TextField label="Failure domain" of={part(draft, "failure_domain")} />
            </div>
            <ManyField label="Groups" of={part(draft, "groups")} options={groups} />
            <ChassisRole roles={part(draft, "roles")} />
            <ConfigEditor of={part(draft, "config")} keys={keysOf("cluster")} usual={["scheduler.instance"]} />
          </>
        )}
      </Editor>
    </Page>
  );
}
