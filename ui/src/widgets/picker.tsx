import { useSignal } from "@preact/signals";
import { useEffect, useId, useRef } from "preact/hooks";
import { SearchBox, type Value } from "./fields";

export interface Pickable {
  key: string;
  title: string;
  details: string;
}

const shownMax = 60;

/** One of many, with a search. */
export function Picker({ label, of, among }: { label: string; of: Value<string>; among: Pickable[] }) {
  const [search, name] = [useSignal(""), useId()];
  const list = useRef<HTMLDivElement>(null);
  useEffect(() => {
    const row = list.current?.querySelector(":checked")?.closest("label");
    if (row && list.current) list.current.scrollTop = row.offsetTop - list.current.offsetTop - row.offsetHeight;
  }, [among.length]);
  const words = search.value.toLowerCase().split(/\s+/);
  const found = among.filter(({ title, details }) =>
    words.every((word) => `${title} ${details}`.toLowerCase().includes(word)),
  );
  return (
    <fieldset class="field picker">
      <legend>{label}</legend>
      {among.length > 6 && <SearchBox label={`Search: ${label}`} placeholder="Search" of={search} />}
      <div class="choices" ref={list}>
        {found
          .filter(({ key }, at) => at < shownMax || key === of.value)
          .map(({ key, title, details }) => (
            <label key={key}>
              <input
                type="radio"
                name={name}
                checked={of.value === key}
                onChange={() => {
                  of.value = key;
                }}
              />
              <strong>{title}</strong>
              <span class="faint">{details}</span>
            </label>
          ))}
        {found.length === 0 && <p class="faint">No results.</p>}
        {found.length > shownMax && <p class="faint">Search to find {found.length - shownMax} more.</p>}
      </div>
    </fieldset>
  );
}
