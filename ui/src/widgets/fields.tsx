import type { ComponentChildren } from "preact";
import { useId } from "preact/hooks";

/** A signal, or anything else that can be read and written so. */
export interface Value<T> {
  value: T;
}

/** A value that lives elsewhere. */
export function bound<T>(value: T, write: (value: T) => void): Value<T> {
  return {
    get value() {
      return value;
    },
    set value(to: T) {
      write(to);
    },
  };
}

/** A choice among things that are still being read, or may go: the first of them, while the chosen one is not there. */
export function firstUnlessChosen(chosen: Value<string>, among: string[]): Value<string> {
  return bound(among.includes(chosen.value) ? chosen.value : (among[0] ?? ""), (value) => {
    chosen.value = value;
  });
}

export type Option = string | [value: string, label: string];
const spelled = (option: Option): [string, string] => (typeof option === "string" ? [option, option] : option);

interface FieldProps<T> {
  label: string;
  help?: ComponentChildren;
  of: Value<T>;
}

interface Wired {
  id: string;
  "aria-describedby"?: string;
}

export function Field(props: {
  label: string;
  help?: ComponentChildren;
  children: (wired: Wired) => ComponentChildren;
}) {
  const id = useId();
  return (
    <div class="field">
      <label for={id}>{props.label}</label>
      {props.children({ id, "aria-describedby": props.help ? `${id}-help` : undefined })}
      {props.help && <small id={`${id}-help`}>{props.help}</small>}
    </div>
  );
}

/** Names, keys and paths are no prose: a telephone must not correct them. */
export const literal = { autocomplete: "off", autocapitalize: "off", autoCorrect: "off", spellcheck: false } as const;

export function typing(into: Value<string>) {
  return {
    value: into.value,
    onInput(event: { currentTarget: { value: string } }) {
      into.value = event.currentTarget.value;
    },
  };
}

export function Suggestions({ id, of }: { id: string; of: string[] }) {
  return (
    <datalist id={id}>
      {of.map((each) => (
        <option key={each} value={each} />
      ))}
    </datalist>
  );
}

export function TextField(
  props: FieldProps<string> & { placeholder?: string; rows?: number; suggestions?: string[]; onEnter?: () => void },
) {
  const { of, placeholder, rows, suggestions, onEnter } = props;
  return (
    <Field {...props}>
      {(wired) =>
        rows ? (
          <textarea {...wired} {...literal} {...typing(of)} rows={rows} placeholder={placeholder} />
        ) : (
          <>
            <input
              {...wired}
              {...literal}
              {...typing(of)}
              placeholder={placeholder}
              onKeyDown={onEnter && insteadOfSubmit(onEnter)}
              list={suggestions && `${wired.id}-list`}
            />
            {suggestions && <Suggestions id={`${wired.id}-list`} of={suggestions} />}
          </>
        )
      }
    </Field>
  );
}

export function Select({ of, options, ...more }: { of: Value<string>; options: Option[] } & Record<string, unknown>) {
  const all = options.map(spelled);
  if (!all.some(([value]) => value === of.value)) all.unshift([of.value, of.value]); // never show another than there is
  return (
    <select
      {...more}
      value={of.value}
      onChange={(event) => {
        of.value = event.currentTarget.value;
      }}
    >
      {all.map(([value, label]) => (
        <option key={value} value={value}>
          {label}
        </option>
      ))}
    </select>
  );
}

export function SelectField(props: FieldProps<string> & { options: Option[] }) {
  return <Field {...props}>{(wired) => <Select {...wired} of={props.of} options={props.options} />}</Field>;
}

export function FileField(props: FieldProps<File | undefined> & { accept?: string }) {
  const chosen = (event: { currentTarget: HTMLInputElement }) => {
    props.of.value = event.currentTarget.files?.[0];
  };
  return (
    <Field {...props}>{(wired) => <input {...wired} type="file" accept={props.accept} onChange={chosen} />}</Field>
  );
}

export function CheckField({ label, help, of }: FieldProps<boolean>) {
  return (
    <label class="check">
      <input
        type="checkbox"
        checked={of.value}
        onChange={(event) => {
          of.value = event.currentTarget.checked;
        }}
      />
      <span>
        {label}
        {help && <small>{help}</small>}
      </span>
    </label>
  );
}

/** Any number of these, in the order in which they were chosen. */
export function ManyField({ label, help, of, options }: FieldProps<string[]> & { options: Option[] }) {
  const all = options.map(spelled);
  const others = of.value.filter((chosen) => !all.some(([value]) => value === chosen)).map(spelled);
  const member = (value: string) =>
    bound(of.value.includes(value), (on) => {
      of.value = on ? [...of.value, value] : of.value.filter((each) => each !== value);
    });
  return (
    <fieldset class="field">
      <legend>{label}</legend>
      <div class="many">
        {[...all, ...others].map(([value, text]) => (
          <CheckField key={value} label={text} of={member(value)} />
        ))}
        {all.length + others.length === 0 && <span class="faint">None available.</span>}
      </div>
      {help && <small>{help}</small>}
    </fieldset>
  );
}

/** One of a few, all in sight. */
export function Segments<T extends string>({ label, of, options }: FieldProps<T> & { options: [T, string][] }) {
  const name = useId();
  return (
    <fieldset class="segments">
      <legend class="unseen">{label}</legend>
      {options.map(([value, text]) => (
        <label key={value}>
          <input
            type="radio"
            name={name}
            checked={of.value === value}
            onChange={() => {
              of.value = value;
            }}
          />
          {text}
        </label>
      ))}
    </fieldset>
  );
}

/** Enter would apply the form that the field is in. */
function insteadOfSubmit(act: (() => void) | undefined) {
  return (event: KeyboardEvent) => {
    if (event.key !== "Enter") return;
    event.preventDefault();
    act?.();
  };
}

export function SearchBox({
  label,
  of,
  placeholder,
  onEnter,
}: FieldProps<string> & { placeholder?: string; onEnter?: () => void }) {
  return (
    <input
      onKeyDown={insteadOfSubmit(onEnter)}
      type="search"
      class="search"
      aria-label={label}
      placeholder={placeholder ?? label}
      {...literal}
      {...typing(of)}
    />
  );
}
