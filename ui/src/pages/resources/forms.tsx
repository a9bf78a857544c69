import { useSignal } from "@preact/signals";
import { Fragment } from "preact";
import type { KindField, Located, Resource, ResourceKind } from "../../api/types";
import { creationJob, nounOf, resourceThing } from "../../changes/resources";
import { Editor } from "../../editors/editor";
import { emptyValue, TypedField } from "../../editors/typed";
import { addressOf } from "../../live/kinds";
import { useMembers } from "../../live/lists";
import type { Query } from "../../live/query";
import { ReviewDialog } from "../../review/review";
import { fieldLabel } from "../../text/names";
import { bound, type Value } from "../../widgets/fields";
import { go, href } from "../../widgets/router";
import { viewOf } from "./views";

/** The name and the type come first, since other inputs depend on them. Maps are long, and come last. */
function rank(kind: ResourceKind, { name, type }: KindField): number {
  const order = [name === kind.name_field, name === "type", name === "description", type !== "map", true];
  return order.indexOf(true);
}

/** `read`: the resource as the server has it, with the fields that cannot be changed. */
function Fields(props: { at: Located; fields: KindField[]; of: Value<Resource>; read?: Resource }) {
  const { at, fields, of, read } = props;
  const { kind, names } = at;
  const whole = { ...read, ...of.value };
  const input = (field: KindField) => {
    const value = bound(of.value[field.name] ?? emptyValue(field), (to: unknown) => {
      of.value = { ...of.value, [field.name]: to };
    });
    const custom = viewOf(kind).fields?.[field.name];
    return custom ? custom(value, whole, names) : <TypedField kind={kind} field={field} of={value} whole={whole} />;
  };
  const sorted = fields.toSorted((a, b) => rank(kind, a) - rank(kind, b));
  return sorted.map((field) => <Fragment key={field.name}>{input(field)}</Fragment>);
}

export function CreateForm({ at }: { at: Located }) {
  const { kind } = at;
  const { initial, createFields, createInputs, incomplete } = viewOf(kind);
  const draft = useSignal<Resource>(initial?.() ?? {});
  const members = (useMembers().data ?? []).map(({ server_name }) => server_name);
  const name = String(draft.value[kind.name_field] ?? "").trim();
  const fields = kind.create_fields.filter(
    (each) => each.name === kind.name_field || (createFields?.includes(each.name) ?? true),
  );
  const missing = name ? incomplete?.(draft.value) : `Enter the ${fieldLabel(kind.name_field).toLowerCase()}.`;
  return (
    <ReviewDialog
      title={`Create ${nounOf(kind)}`}
      verb="Create"
      jobs={missing ?? [creationJob(at, { ...draft.value, [kind.name_field]: name }, members)]}
      onDone={(watched) => watched && go(href(addressOf({ kind, names: [...at.names, name] })))}
    >
      <Fields at={at} fields={fields} of={draft} />
      {createInputs?.(draft)}
    </ReviewDialog>
  );
}

/** `only`: the fields that the form shows, if not all. The YAML always has all of them. */
export function EditForm(props: { at: Located; query: Query<Resource>; mayEdit: boolean; only: string[] }) {
  const { at, query, mayEdit, only } = props;
  const all = at.kind.update_fields;
  const fields = all.filter(({ name }) => only.length === 0 || only.includes(name));
  const writable = (read: Resource): Resource =>
    Object.fromEntries(all.map((field) => [field.name, read[field.name] ?? emptyValue(field)]));
  return (
    <Editor thing={resourceThing(at)} query={query} mayEdit={mayEdit} writable={writable}>
      {(draft) => <Fields at={at} fields={fields} of={draft} read={query.data} />}
    </Editor>
  );
}
