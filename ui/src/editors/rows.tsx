import { Plus } from "lucide-preact";
import { fieldLabel } from "../text/names";
import { Actions } from "../widgets/actions";
import { Card } from "../widgets/basics";
import { bound, ManyField, type Option, SelectField, TextField, type Value } from "../widgets/fields";
import { ParsedField } from "./typed";

export type Row = Record<string, unknown>;

/** One input of a row. It is text unless `options`, `many` or `integer` says otherwise. */
export interface RowField {
  name: string;
  label?: string;
  placeholder?: string;
  help?: string;
  suggestions?: string[];
  options?: Option[];
  many?: Option[];
  integer?: boolean;
  /** A field that does not apply to a row is hidden, unless it has a value. */
  applies?: (row: Row) => boolean;
}

function Input({ field, of }: { field: RowField; of: Value<Row> }) {
  const { name, label = fieldLabel(name), placeholder, help, suggestions, options, many, integer } = field;
  const member = <T,>(empty: T) =>
    bound((of.value[name] ?? empty) as T, (to) => {
      of.value = { ...of.value, [name]: to };
    });
  if (options) return <SelectField label={label} of={member("")} options={options} />;
  if (many) return <ManyField label={label} of={member<string[]>([])} options={many} />;
  if (integer) return <ParsedField label={label} type="integer" of={member<unknown>(0)} />;
  return <TextField label={label} of={member("")} placeholder={placeholder} help={help} suggestions={suggestions} />;
}

export function RowInputs({ fields, of }: { fields: RowField[]; of: Value<Row> }) {
  const shown = fields.filter(({ name, applies }) => of.value[name] || (applies?.(of.value) ?? true));
  return (
    <div class="row">
      {shown.map((field) => (
        <Input key={field.name} field={field} of={of} />
      ))}
    </div>
  );
}

/** Edits a list of objects, such as the ports of a forward. `initial` is a new row. */
export function RowsEditor(props: { noun: string; of: Value<Row[] | null>; fields: RowField[]; initial: Row }) {
  const { noun, of, fields, initial } = props;
  const rows = of.value ?? [];
  const splice = (at: number, ...added: Row[]) => {
    of.value = rows.toSpliced(at, 1, ...added);
  };
  const edited = (row: Row, at: number) => (
    <Card
      key={at}
      title={`${fieldLabel(noun)} ${at + 1}`}
      tools={<Actions of={[{ label: "Remove", danger: true, run: () => splice(at) }]} />}
    >
      <RowInputs fields={fields} of={bound(row, (to) => splice(at, to))} />
    </Card>
  );
  return (
    <>
      {rows.map(edited)}
      <div class="adder">
        <button type="button" onClick={() => splice(rows.length, initial)}>
          <Plus /> Add {noun}
        </button>
      </div>
    </>
  );
}
