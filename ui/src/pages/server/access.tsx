import { useSignal } from "@preact/signals";
import { Ticket, UserPlus, Users } from "lucide-preact";
import type { Identity } from "../../api/types";
import { identityToken } from "../../changes/server";
import { identityThing, type Thing, update } from "../../changes/things";
import { locate } from "../../live/kinds";
import { about, useLive } from "../../live/query";
import { may, mayOnServer, withRights } from "../../live/session";
import { ReviewDialog } from "../../review/review";
import { deleteAction } from "../../review/usual_actions";
import { type Action, Actions } from "../../widgets/actions";
import { Empty, Loaded } from "../../widgets/basics";
import { openDialog } from "../../widgets/dialog";
import { TextField } from "../../widgets/fields";
import { Page, Tabs } from "../../widgets/page";
import { Table } from "../../widgets/table";
import { GroupsField } from "../resources/groups";
import { ResourceList } from "../resources/page";
import { Certificates } from "./certificates";
import { useExpiry } from "./invitation";
import { PersonForm } from "./person";
import { ClientToken, tokenOf } from "./token";

const changes = about("identity", "auth-group", "certificate");

function GroupsForm({ thing, had }: { thing: Thing; had: string[] }) {
  const query = useLive<{ groups: string[] | null }>(thing.url, changes);
  const groups = useSignal(had);
  const change = update(thing, { groups: query.data?.groups ?? had }, { groups: groups.value }, query.etag);
  return (
    <ReviewDialog
      title={`Groups of ${thing.name}`}
      verb="Apply"
      jobs={change.differences?.length ? [[change]] : "Nothing was changed."}
    >
      <GroupsField of={groups} />
    </ReviewDialog>
  );
}

const groupsAction = (thing: Thing, had: string[] | null): Action => ({
  label: "Groups",
  icon: Users,
  run: () => openDialog(<GroupsForm thing={thing} had={had ?? []} />),
});

function InviteForm() {
  const [name, groups] = [useSignal(""), useSignal<string[]>([])];
  const [typed, expiry] = [name.value.trim(), useExpiry()];
  return (
    <ReviewDialog
      title="Invite an identity"
      verb="Create token"
      jobs={typed ? [[identityToken(typed, groups.value, expiry.value)]] : "Enter the name."}
      result={(answer) => <ClientToken token={tokenOf(answer as object)} />}
    >
      <TextField label="Name" of={name} />
      <GroupsField of={groups} />
      {expiry.field}
    </ReviewDialog>
  );
}

function Identities() {
  const list = useLive<Identity[]>(withRights("/1.0/auth/identities?recursion=1", "identity"), changes);
  const actions = (one: Identity) => {
    const thing = identityThing(one.authentication_method, one.id, one.name || one.id);
    return [
      may("can_edit", "identity", one) && groupsAction(thing, one.groups),
      may("can_delete", "identity", one) && deleteAction(thing),
    ];
  };
  return (
    <>
      <Actions
        of={[
          mayOnServer("can_create_identities") && {
            label: "Invite an identity",
            icon: Ticket,
            run: () => openDialog(<InviteForm />),
          },
        ]}
      />
      <Loaded from={list}>
        {(rows) => (
          <Table<Identity>
            label="Identities"
            rows={rows.filter(({ type }) => !type.includes("restricted)"))} // those are the certificates
            keyOf={({ id }) => id}
            nameOf={({ name, id }) => name || id}
            columns={[
              { title: "Name", value: ({ name, id }) => name || id },
              { title: "Groups", value: ({ groups }) => groups?.join(", ") ?? "" },
              { title: "Type", value: ({ type }) => type, minor: true },
              { title: "ID", value: ({ id }) => (id.includes("@") ? id : id.slice(0, 12)), look: "code", minor: true },
            ]}
            actions={actions}
            empty={<Empty title="No identities">An identity has the permissions of its groups.</Empty>}
          />
        )}
      </Loaded>
    </>
  );
}

export function AccessPage() {
  return (
    <Page
      title="Access"
      actions={[
        mayOnServer("admin") && {
          label: "Add a person",
          icon: UserPlus,
          primary: true,
          run: () => openDialog(<PersonForm />),
        },
      ]}
    >
      <Tabs
        at={["access"]}
        of={[
          mayOnServer("can_view_identities") && ["Certificates", () => <Certificates />],
          mayOnServer("can_view_identities") && ["Identities", () => <Identities />],
          mayOnServer("can_view_groups") && ["Groups", () => <ResourceList at={locate("group")} />],
          mayOnServer("can_view_identity_provider_groups") && [
            "Provider groups",
            () => <ResourceList at={locate("identity_provider_group")} />,
          ],
        ]}
      />
    </Page>
  );
}
