import { useSignal } from "@preact/signals";
import type { Config, KindField, Resource, ResourceKind } from "../api/types";
import { differences } from "../changes/differences";
import { fieldLabel } from "../text/names";
import { bound, CheckField, SelectField, TextField, type Value } from "../widgets/fields";
import { ConfigEditor } from "./config";
import { keysFor, typesOf } from "./keys";

/** What a field is while it is not set. */
export const emptyValue = ({ type }: KindField): unknown =>
  ({ string: "", bool: false, integer: 0, strings: [], map: {}, json: null })[type];

/** Text that is not JSON stays text, so the server refuses it in the plan. */
function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return text;
  }
}

const formatJson = (value: unknown) => (typeof value === "string" ? value : JSON.stringify(value, null, 2));

interface Notation {
  help?: string;
  rows?: number;
  parse: (text: string) => unknown;
  format: (value: unknown) => string;
}

const notations = {
  integer: { parse: (text) => parseJson(text.trim() || "0"), format: formatJson },
  strings: {
    help: "One entry per line.",
    rows: 3,
    parse: (text) => text.split("\n").flatMap((line) => line.trim() || []),
    format: (value) => (value as string[]).join("\n"),
  },
  json: {
    help: "In JSON.",
    rows: 6,
    parse: (text) => parseJson(text.trim() || "null"),
    format: (value) => (value === null ? "" : formatJson(value)),
  },
} satisfies Record<string, Notation>;

interface ParsedProps {
  label: string;
  type: keyof typeof notations;
  of: Value<unknown>;
  help?: string;
  example?: unknown;
}

/** A value that is edited as text. The user's spelling stays for as long as it means the current value. */
export function ParsedField({ label, type, of, example, ...props }: ParsedProps) {
  const { parse, format, help, rows }: Notation = notations[type];
  const typed = useSignal("");
  const current = differences(parse(typed.value), of.value).length === 0;
  const text = bound(current ? typed.value : format(of.value), (written) => {
    typed.value = written;
    of.value = parse(written);
  });
  const placeholder = example === undefined ? undefined : format(example);
  return <TextField label={label} of={text} rows={rows} help={props.help ?? help} placeholder={placeholder} />;
}

/** The default input for a field of a resource. */
export function TypedField(props: { kind: ResourceKind; field: KindField; of: Value<unknown>; whole: Resource }) {
  const { kind, field, of, whole } = props;
  const [label, example] = [fieldLabel(field.name), kind.example[field.name]];
  if (field.type === "bool") return <CheckField label={label} of={of as Value<boolean>} />;
  if (field.name === "config") return <ConfigEditor of={of as Value<Config>} keys={keysFor(kind, whole.type)} />;
  if (field.type === "map")
    return (
      <fieldset class="field">
        <legend>{label}</legend>
        <ConfigEditor of={of as Value<Config>} keys={[]} />
      </fieldset>
    );
  if (field.type !== "string") return <ParsedField label={label} type={field.type} of={of} example={example} />;
  const options = field.name === "type" ? typesOf(kind) : [];
  if (options.length > 0) return <SelectField label={label} of={of as Value<string>} options={options} />;
  return <TextField label={label} of={of as Value<string>} placeholder={example ? `e.g. ${example}` : undefined} />;
}
