import { useRef } from "preact/hooks";
import { Field, literal, typing, type Value } from "./fields";

/** A text area with line numbers. */
export function CodeInput({ of, rows, ...more }: { of: Value<string>; rows: number } & Record<string, unknown>) {
  const numbers = useRef<HTMLPreElement>(null);
  const follow = (event: { currentTarget: HTMLElement }) => {
    if (numbers.current) numbers.current.style.translate = `0 ${-event.currentTarget.scrollTop}px`;
  };
  return (
    <div class="code-input">
      <div aria-hidden="true">
        <pre ref={numbers}>
          {of.value
            .split("\n")
            .map((_, at) => at + 1)
            .join("\n")}
        </pre>
      </div>
      <textarea {...more} {...literal} {...typing(of)} rows={rows} wrap="off" onScroll={follow} />
    </div>
  );
}

export function CodeField(props: { label: string; of: Value<string>; rows: number }) {
  return <Field {...props}>{(wired) => <CodeInput {...wired} of={props.of} rows={props.rows} />}</Field>;
}
