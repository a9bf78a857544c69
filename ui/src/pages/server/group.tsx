import { useSignal } from "@preact/signals";
import { Plus } from "lucide-preact";
import type { Group, Permission } from "../../api/types";
import { withQuery } from "../../api/urls";
import { groupThing } from "../../changes/things";
import { Editor, part } from "../../editors/editor";
import { about, useLive } from "../../live/query";
import { may, session, withRights } from "../../live/session";
import { deleteAction, renameAction } from "../../review/usual_actions";
import { Empty, Loaded } from "../../widgets/basics";
import { firstUnlessChosen, SelectField, TextField, type Value } from "../../widgets/fields";
import { targetOf } from "../../widgets/links";
import { Page, useFollowRename } from "../../widgets/page";
import { href } from "../../widgets/router";
import { Table } from "../../widgets/table";

const keyOf = ({ url, entitlement }: Permission) => `${entitlement} on ${url}`;
const entitlementsOf = (type: string) => session.value?.metadata.entities[type]?.entitlements ?? [];
const meaningOf = ({ entity_type, entitlement }: Permission) =>
  entitlementsOf(entity_type).find(({ name }) => name === entitlement)?.description ?? "";

function thingText(url: string): string {
  const { name, project } = targetOf(url);
  return project === "default" ? name : `${name} in ${project}`;
}

function Adder({ of }: { of: Value<Permission[]> }) {
  const type = useSignal("project");
  const offered =
    useLive<Permission[]>(withQuery("/1.0/auth/permissions", { "entity-type": type.value }), () => false).data ?? [];
  const urls = [...new Set(offered.map(({ url }) => url))];
  const url = firstUnlessChosen(useSignal(""), urls);
  const entitlement = firstUnlessChosen(
    useSignal(""),
    entitlementsOf(type.value).map(({ name }) => name),
  );
  const wanted = { entity_type: type.value, url: url.value, entitlement: entitlement.value };
  const add = () => {
    of.value = [...of.value, wanted];
  };
  return (
    <div class="adder">
      <SelectField
        label="On a"
        of={type}
        options={Object.keys(session.value?.metadata.entities ?? {}).map((each) => [each, each.replaceAll("_", " ")])}
      />
      <SelectField label="Which" of={url} options={urls.map((each) => [each, thingText(each)])} />
      <SelectField
        label="Entitlement"
        of={entitlement}
        options={entitlementsOf(type.value).map(({ name, description }) => [name, `${name}: ${description}`])}
      />
      <button
        type="button"
        onClick={add}
        disabled={!url.value || of.value.some((each) => keyOf(each) === keyOf(wanted))}
      >
        <Plus /> Add permission
      </button>
    </div>
  );
}

function Permissions({ of }: { of: Value<Permission[]> }) {
  const without = (gone: Permission) => () => {
    of.value = of.value.filter((each) => keyOf(each) !== keyOf(gone));
  };
  return (
    <>
      <Table<Permission>
        label="Permissions"
        rows={of.value}
        keyOf={keyOf}
        columns={[
          {
            title: "On",
            value: ({ entity_type, url }) =>
              entity_type === "server" ? "the server" : `${entity_type.replaceAll("_", " ")} ${thingText(url)}`,
          },
          { title: "Entitlement", value: ({ entitlement }) => entitlement, look: "code" },
          { title: "Meaning", value: meaningOf, minor: true, look: "wide" },
        ]}
        actions={(one) => [{ label: "Take away", danger: true, run: without(one) }]}
        empty={<Empty title="It gives nothing yet" />}
      />
      <Adder of={of} />
    </>
  );
}

export function groupActions(group: Group, then?: string) {
  const thing = groupThing(group.name);
  return [
    may("can_edit", "group", group) && renameAction(thing),
    may("can_delete", "group", group) && deleteAction(thing, then),
  ];
}

export function GroupPage({ name }: { name: string }) {
  const thing = groupThing(name);
  const query = useLive<Group>(withRights(thing.url, "group"), about("auth-group", "identity"));
  useFollowRename("auth-group", name, undefined);
  return (
    <Page
      title={name}
      within={["access", "Access"]}
      actions={query.data && groupActions(query.data, href(["access", "groups"]))}
    >
      <Loaded from={query}>
        {(group) => (
          <Editor
            thing={thing}
            query={query}
            writable={({ description, permissions }) => ({ description, permissions: permissions ?? [] })}
            mayEdit={may("can_edit", "group", group)}
          >
            {(draft) => (
              <>
                <TextField label="Description" of={part(draft, "description")} />
                <Permissions of={part(draft, "permissions")} />
              </>
            )}
          </Editor>
        )}
      </Loaded>
    </Page>
  );
}
