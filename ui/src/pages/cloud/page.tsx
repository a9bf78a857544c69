import { useEffect } from "preact/hooks";
import type { Cloud, CloudMember, CloudRequest } from "../../api/cloud";
import { cloudChange } from "../../changes/cloud";
import { now } from "../../live/clock";
import { useMembers } from "../../live/lists";
import { useOperation } from "../../live/operations";
import { useOverview } from "../../live/overview";
import { about, type Concerns, useLive } from "../../live/query";
import { propose } from "../../review/review";
import { OperationSteps } from "../../review/steps";
import { size } from "../../text/units";
import type { Action, Offered } from "../../widgets/actions";
import { Badge, Card, Empty, Facts, Loaded, Meter, Notice } from "../../widgets/basics";
import { openDialog } from "../../widgets/dialog";
import { Page } from "../../widgets/page";
import { type Column, Table } from "../../widgets/table";
import { MemberUsage } from "../overview/members";
import { CephDisks, Recovery } from "./disks";
import { AddDisksForm, AddForm, RemoveDisksForm, RemoveMemberForm, SetupForm } from "./forms";

const concernsCloud: Concerns = (event) =>
  about("cloud", "cluster", "warning")(event) ||
  (event.type === "operation" && /cloud/.test(event.metadata.description));

function proposing(label: string, request: CloudRequest, more: Partial<Action> = {}): Action {
  const title = request.member ? `${label}: ${request.member}` : label;
  return { label, ...more, run: () => propose(label, [[cloudChange(title, request)]], { danger: more.danger }) };
}

function cloudActions(cloud: Cloud, members: string[]): Offered[] {
  const { state, setup } = cloud;
  const others = members.filter((name) => !cloud.members.some((each) => each.name === name));
  return [
    state === "none" && {
      label: "Set up a cloud",
      primary: true,
      run: () => openDialog(<SetupForm members={members} />),
    },
    state === "creating" && !cloud.operation && proposing("Complete", { action: "init", setup }, { primary: true }),
    state === "stopped" && proposing("Start", { action: "start" }, { primary: true }),
    state === "ready" &&
      others.length > 0 && { label: "Add members", run: () => openDialog(<AddForm cloud={cloud} members={others} />) },
    cloud.problems.some((problem) => problem.includes('"troupe cloud recover"')) &&
      proposing("Recover", { action: "recover" }),
    state === "ready" && cloud.members.length > 2 && proposing("Rolling reboot", { action: "reboot" }),
    state === "ready" && proposing("Upgrade", { action: "upgrade" }),
    state === "ready" && proposing("Shut down", { action: "shutdown" }, { danger: true }),
    state !== "none" && state !== "stopped" && proposing("Delete the cloud", { action: "undo" }, { danger: true }),
  ];
}

function memberActions(cloud: Cloud, one: CloudMember): Offered[] {
  const member = one.name;
  if (cloud.state !== "ready") return [];
  return [
    one.status === "Maintenance"
      ? proposing("End maintenance", { action: "exit-maintenance", member })
      : proposing("Start maintenance", { action: "enter-maintenance", member }),
    cloud.members.length > 2 && proposing("Reboot", { action: "reboot", member }),
    cloud.ceph_health !== "" && { label: "Add disks", run: () => openDialog(<AddDisksForm member={member} />) },
    one.disks.length > 0 && { label: "Remove disks", run: () => openDialog(<RemoveDisksForm member={one} />) },
    { label: "Remove", danger: true, run: () => openDialog(<RemoveMemberForm member={member} />) },
  ];
}

const memberColumns: Column<CloudMember>[] = [
  { title: "Name", value: ({ name }) => name, look: "name" },
  { title: "Status", value: ({ status }) => status, cell: ({ status }) => <Badge text={status} /> },
  { title: "Address", value: ({ address }) => address, look: "code", minor: true },
  { title: "Services", value: ({ services }) => services.join(", "), minor: true },
  { title: "Failing", value: ({ service_problems }) => Object.keys(service_problems).join(", "), minor: true },
];

function Running({ id }: { id: string }) {
  const operation = useOperation(id).data;
  return operation ? (
    <Card title={operation.description}>
      <OperationSteps operation={operation} />
    </Card>
  ) : null;
}

function CloudState({ cloud }: { cloud: Cloud }) {
  const { ceph_health: health, ceph_used: used, ceph_bytes: total } = cloud;
  return (
    <div class="stack">
      {cloud.problems.map((problem) => (
        <Notice key={problem} tone="busy">
          {problem}
        </Notice>
      ))}
      {cloud.operation && <Running id={cloud.operation} />}
      <Facts
        of={{
          State: <Badge text={cloud.state} />,
          Network: cloud.setup.network?.type,
          Ceph: health && <Badge text={health} />,
          "Used by Ceph": total > 0 && (
            <Meter label="Used by Ceph" used={used} total={total} text={`${size(used)} of ${size(total)}`} />
          ),
          Recovery: cloud.recovery && cloud.recovery.pending > 0 && <Recovery {...cloud.recovery} />,
        }}
      />
      <Table<CloudMember>
        label="Members"
        rows={cloud.members}
        columns={memberColumns}
        keyOf={({ name }) => name}
        actions={(one) => memberActions(cloud, one)}
        empty={<Empty title="No server has joined yet" />}
      />
      <CephDisks cloud={cloud} />
      <MemberUsage members={useOverview().data?.members ?? []} />
    </div>
  );
}

export function CloudPage() {
  const cloud = useLive<Cloud>("/1.0/cloud", concernsCloud);
  // Ceph has no events for the progress of a recovery.
  const tick = cloud.data?.recovery?.pending ? now.value : 0;
  useEffect(() => {
    if (tick) cloud.renew();
  }, [cloud, tick]);
  const members = (useMembers().data ?? [])
    .filter(({ roles }) => !roles.includes("witness"))
    .map(({ server_name }) => server_name);
  return (
    <Page title="Cloud" actions={cloud.data ? cloudActions(cloud.data, members) : []}>
      <Loaded from={cloud}>
        {(data) =>
          data.state === "none" ? (
            <Empty title="No cloud">A cloud is a cluster whose members run Ceph and OVN.</Empty>
          ) : (
            <CloudState cloud={data} />
          )
        }
      </Loaded>
    </Page>
  );
}
