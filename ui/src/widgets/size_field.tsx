import { useSignal } from "@preact/signals";
import { bytesOf, size, typedSize } from "../text/units";
import { Field, literal, type Value } from "./fields";

/** How the text is read, unless that is obvious. */
function readingOf(typed: string): string {
  const bytes = bytesOf(typedSize(typed));
  if (bytes === undefined || /iB$/.test(typed)) return "";
  return `= ${size(bytes)}${/^\s*\d{3,6}\s*$/.test(typed) ? `. For MiB, type ${typed.trim()}M` : ""}`;
}

/** `of` gets the size as the server reads it. The user's spelling stays for as long as it means that. */
export function SizeInput({ of, ...more }: { of: Value<string> } & Record<string, unknown>) {
  const typed = useSignal("");
  const text = typedSize(typed.value) === of.value ? typed.value : of.value;
  const type = (event: { currentTarget: HTMLInputElement }) => {
    typed.value = event.currentTarget.value;
    of.value = typedSize(typed.value);
  };
  return (
    <span class="size">
      <input {...more} {...literal} value={text} onInput={type} />
      <small>{text === typed.value ? readingOf(text) : /^\d+$/.test(text) && `= ${size(Number(text))}`}</small>
    </span>
  );
}

export function SizeField(props: { label: string; of: Value<string>; placeholder?: string; help?: string }) {
  return <Field {...props}>{(wired) => <SizeInput {...wired} of={props.of} placeholder={props.placeholder} />}</Field>;
}
