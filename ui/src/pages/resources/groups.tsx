import { useSignal } from "@preact/signals";
import { Plus } from "lucide-preact";
import type { Group, Permission, ProviderGroup } from "../../api/types";
import { withQuery } from "../../api/urls";
import { useGroups } from "../../live/lists";
import { useLive } from "../../live/query";
import { session } from "../../live/session";
import { Empty } from "../../widgets/basics";
import { firstUnlessChosen, ManyField, SelectField, type Value } from "../../widgets/fields";
import { targetOf } from "../../widgets/links";
import { Table } from "../../widgets/table";
import { descriptionColumn } from "../columns";
import { defineView } from "./view";

const keyOf = ({ url, entitlement }: Permission) => `${entitlement} on ${url}`;
const entitlementsOf = (type: string) => session.value?.metadata.entities[type]?.entitlements ?? [];
const meaningOf = ({ entity_type, entitlement }: Permission) =>
  entitlementsOf(entity_type).find(({ name }) => name === entitlement)?.description ?? "";

function resourceText(url: string): string {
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
        label="Resource type"
        of={type}
        options={Object.keys(session.value?.metadata.entities ?? {}).map((each) => [each, each.replaceAll("_", " ")])}
      />
      <SelectField label="Resource" of={url} options={urls.map((each) => [each, resourceText(each)])} />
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
            title: "Resource",
            value: ({ entity_type, url }) =>
              entity_type === "server" ? "the server" : `${entity_type.replaceAll("_", " ")} ${resourceText(url)}`,
          },
          { title: "Entitlement", value: ({ entitlement }) => entitlement, look: "code" },
          { title: "Description", value: meaningOf, minor: true, look: "wide" },
        ]}
        actions={(one) => [{ label: "Remove", danger: true, run: without(one) }]}
        empty={<Empty title="No permissions" />}
      />
      <Adder of={of} />
    </>
  );
}

export const groupView = defineView<Group>({
  home: [["access", "groups"], "Access"],
  columns: [
    descriptionColumn,
    { title: "Permissions", value: ({ permissions }) => permissions.length, look: "number" },
    { title: "Members", value: ({ identities }) => Object.values(identities ?? {}).flat().length, look: "number" },
  ],
  hint: "A group grants permissions to its members.",
  fields: { permissions: (of) => <Permissions of={of} /> },
  createFields: ["description"],
  changes: ["identity"],
});

export function GroupsField({ of }: { of: Value<string[]> }) {
  return <ManyField label="Groups" of={of} options={(useGroups().data ?? []).map(({ name }) => name)} />;
}

export const providerGroupView = defineView<ProviderGroup>({
  home: [["access", "provider-groups"], "Access"],
  hint: "Map a group of the identity provider to groups of this server.",
  fields: { groups: (of) => <GroupsField of={of} /> },
  changes: ["auth-group"],
});
