import { useSignal } from "@preact/signals";
import { Plus, Ticket, Users } from "lucide-preact";
import type { Group, Identity, ProviderGroup } from "../../api/types";
import { groupCreation, identityToken, mappingCreation } from "../../changes/server";
import { identityThing, mappingThing, type Thing, update } from "../../changes/things";
import { useGroups } from "../../live/lists";
import { about, useLive } from "../../live/query";
import { may, mayOnServer, withRights } from "../../live/session";
import { ReviewDialog } from "../../review/review";
import { deleteAction, renameAction } from "../../review/usual_actions";
import { type Action, Actions } from "../../widgets/actions";
import { Empty, Loaded } from "../../widgets/basics";
import { openDialog } from "../../widgets/dialog";
import { ManyField, TextField, type Value } from "../../widgets/fields";
import { Page, Tabs } from "../../widgets/page";
import { go, href } from "../../widgets/router";
import { Table } from "../../widgets/table";
import { descriptionColumn, nameColumn } from "../columns";
import { Certificates } from "./certificates";
import { groupActions } from "./group";
import { ClientToken, tokenOf } from "./token";

const changes = about("identity", "auth-group", "certificate");

function GroupsField({ of }: { of: Value<string[]> }) {
  return <ManyField label="Groups" of={of} options={(useGroups().data ?? []).map(({ name }) => name)} />;
}

/** Of an identity, or of a group of the identity provider. */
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
  const typed = name.value.trim();
  return (
    <ReviewDialog
      title="Invite an identity"
      verb="Make token"
      jobs={typed ? [[identityToken(typed, groups.value)]] : "Give it a name."}
      result={(answer) => <ClientToken token={tokenOf(answer as object)} />}
    >
      <TextField label="Name" of={name} />
      <GroupsField of={groups} />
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
            primary: true,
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
              { title: "Kind", value: ({ type }) => type, minor: true },
              { title: "ID", value: ({ id }) => (id.includes("@") ? id : id.slice(0, 12)), look: "code", minor: true },
            ]}
            actions={actions}
            empty={<Empty title="No identities">An identity may do what its groups allow.</Empty>}
          />
        )}
      </Loaded>
    </>
  );
}

function GroupForm() {
  const [name, description] = [useSignal(""), useSignal("")];
  const typed = name.value.trim();
  return (
    <ReviewDialog
      title="Create group"
      verb="Create"
      jobs={typed ? [[groupCreation(typed, description.value)]] : "Give it a name."}
      onDone={(watched) => watched && go(href(["groups", typed]))}
    >
      <TextField label="Name" of={name} />
      <TextField label="Description" of={description} />
    </ReviewDialog>
  );
}

function Groups() {
  return (
    <>
      <Actions
        of={[
          mayOnServer("can_create_groups") && {
            label: "Create group",
            icon: Plus,
            primary: true,
            run: () => openDialog(<GroupForm />),
          },
        ]}
      />
      <Loaded from={useGroups()}>
        {(rows) => (
          <Table<Group>
            label="Groups"
            rows={rows}
            keyOf={({ name }) => name}
            columns={[
              nameColumn(({ name }) => ["groups", name]),
              descriptionColumn,
              { title: "Permissions", value: ({ permissions }) => permissions?.length ?? 0, look: "number" },
              {
                title: "Members",
                value: ({ identities }) => Object.values(identities ?? {}).flat().length,
                look: "number",
              },
            ]}
            actions={groupActions}
            empty={<Empty title="No groups">A group gives its members permissions.</Empty>}
          />
        )}
      </Loaded>
    </>
  );
}

function MappingForm() {
  const [name, groups] = [useSignal(""), useSignal<string[]>([])];
  const typed = name.value.trim();
  return (
    <ReviewDialog
      title="Map a group of the identity provider"
      verb="Create"
      jobs={typed ? [[mappingCreation(typed, groups.value)]] : "Give its name."}
    >
      <TextField label="Its name at the provider" of={name} />
      <GroupsField of={groups} />
    </ReviewDialog>
  );
}

function Mappings() {
  const type = "identity_provider_group";
  const list = useLive<ProviderGroup[]>(withRights("/1.0/auth/identity-provider-groups?recursion=1", type), changes);
  const actions = (one: ProviderGroup) => {
    const [thing, mayEdit] = [mappingThing(one.name), may("can_edit", type, one)];
    return [
      mayEdit && groupsAction(thing, one.groups),
      mayEdit && renameAction(thing),
      may("can_delete", type, one) && deleteAction(thing),
    ];
  };
  return (
    <>
      <Actions
        of={[
          mayOnServer("can_create_identity_provider_groups") && {
            label: "Map a group",
            icon: Plus,
            primary: true,
            run: () => openDialog(<MappingForm />),
          },
        ]}
      />
      <Loaded from={list}>
        {(rows) => (
          <Table<ProviderGroup>
            label="Groups of the identity provider"
            rows={rows}
            keyOf={({ name }) => name}
            columns={[
              { title: "At the provider", value: ({ name }) => name },
              { title: "Groups here", value: ({ groups }) => groups?.join(", ") ?? "" },
            ]}
            actions={actions}
            empty={<Empty title="No group of an identity provider is mapped" />}
          />
        )}
      </Loaded>
    </>
  );
}

export function AccessPage() {
  return (
    <Page title="Access">
      <Tabs
        at={["access"]}
        of={[
          mayOnServer("can_view_identities") && ["Certificates", () => <Certificates />],
          mayOnServer("can_view_identities") && ["Identities", () => <Identities />],
          mayOnServer("can_view_groups") && ["Groups", () => <Groups />],
          mayOnServer("can_view_identity_provider_groups") && ["Provider groups", () => <Mappings />],
        ]}
      />
    </Page>
  );
}
