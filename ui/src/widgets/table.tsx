import { type Signal, useSignal } from "@preact/signals";
import { ArrowDown, ArrowUp } from "lucide-preact";
import type { ComponentChildren, RefObject } from "preact";
import { useEffect, useLayoutEffect, useMemo, useRef } from "preact/hooks";
import { byText } from "../text/units";
import { Menu, type Offered, present } from "./actions";

export interface Column<T> {
  title: string;
  /** What it is sorted by, and shown as unless there is a `cell`. */
  value?: (row: T) => string | number;
  cell?: (row: T) => ComponentChildren;
  /** Left out on a telephone. */
  minor?: boolean;
  /** How the cells look: a class of the style sheet. */
  look?: "number" | "code" | "name" | "narrow" | "wide" | "short" | "buttons";
}

interface Props<T> {
  label: string;
  rows: T[];
  columns: Column<T>[];
  keyOf: (row: T) => string;
  /** What a row is called, if not by its key. */
  nameOf?: (row: T) => string;
  actions?: (row: T) => Offered[];
  selected?: Signal<ReadonlySet<string>>;
  /** The column's title, with a dash before it for the reverse. Empty: as the rows come. */
  order?: Signal<string>;
  /** Without `order`: where that begins. By the first column, if not given. */
  firstOrder?: string;
  empty: ComponentChildren;
  /** Long text wraps. The rows then differ in height, so all of them are rendered. */
  wraps?: boolean;
  /** Hears which rows are on the screen. */
  onShown?: (rows: T[]) => void;
}

const rowHeight = 44; // as in the style sheet
const wholeMax = 100; // rows; of more, only those near the screen are made
const chunk = 10; // rows by which that stretch moves

/** The rows that are on the screen, and some before and after them. */
function useStretch(body: RefObject<HTMLElement | null>, count: number, long: boolean): [number, number] {
  const first = useSignal(0);
  useLayoutEffect(() => {
    if (!long) return; // measuring forces a layout of the page
    const look = () => {
      const passed = -(body.current?.getBoundingClientRect().top ?? 0) / rowHeight;
      first.value = Math.max(Math.floor(passed / chunk) - 1, 0) * chunk;
    };
    look();
    addEventListener("scroll", look, { passive: true });
    return () => removeEventListener("scroll", look);
  }, [count]);
  if (!long) return [0, count];
  const most = Math.ceil(screen.height / rowHeight) + 3 * chunk;
  const begin = Math.max(Math.min(first.value, count - most), 0);
  return [begin, Math.min(begin + most, count)];
}

function sorted<T>(rows: T[], columns: Column<T>[], order: string): T[] {
  const value = columns.find(({ title }) => title === order.replace(/^-/, ""))?.value;
  if (!value) return rows;
  const sign = order.startsWith("-") ? -1 : 1;
  return rows.toSorted((one, other) => {
    const [a, b] = [value(one), value(other)];
    return sign * (typeof a === "number" && typeof b === "number" ? a - b : byText(String(a), String(b)));
  });
}

const classOf = <T,>({ minor, look }: Column<T>) => [minor && "minor", look].filter(Boolean).join(" ") || undefined;

function Heading<T>({ column, order }: { column: Column<T>; order: Signal<string> }) {
  const { title } = column;
  const way = order.value === title ? "ascending" : order.value === `-${title}` ? "descending" : undefined;
  const turn = () => {
    order.value = way === "ascending" ? `-${title}` : title;
  };
  return (
    <th scope="col" class={classOf(column)} aria-sort={way}>
      {column.value ? (
        <button type="button" onClick={turn}>
          {title}
          {way && (way === "ascending" ? <ArrowUp /> : <ArrowDown />)}
        </button>
      ) : (
        title
      )}
    </th>
  );
}

function Pick({ label, keys, of }: { label: string; keys: string[]; of: Signal<ReadonlySet<string>> }) {
  const chosen = keys.filter((key) => of.value.has(key)).length;
  const turn = () => {
    const these = new Set(keys);
    of.value = new Set(
      chosen === keys.length ? [...of.value].filter((key) => !these.has(key)) : [...of.value, ...keys],
    );
  };
  const some = chosen > 0 && chosen < keys.length;
  return (
    <label>
      <input type="checkbox" aria-label={label} checked={chosen === keys.length} indeterminate={some} onChange={turn} />
    </label>
  );
}

function Row<T>({ row, at, table }: { row: T; at: number; table: Props<T> }) {
  const { columns, keyOf, nameOf = keyOf, actions, selected } = table;
  return (
    <tr aria-rowindex={at + 2}>
      {selected && (
        <td class="pick">
          <Pick label={`Select ${nameOf(row)}`} keys={[keyOf(row)]} of={selected} />
        </td>
      )}
      {columns.map((column) => (
        <td key={column.title} class={classOf(column)}>
          {(column.cell ?? column.value)?.(row)}
        </td>
      ))}
      {actions && (
        <td class="tools">
          <Menu label={`Actions for ${nameOf(row)}`} actions={present(actions(row))} />
        </td>
      )}
    </tr>
  );
}

function Spacer({ rows }: { rows: number }) {
  // biome-ignore lint/a11y/noAriaHiddenOnFocusable: a row takes no focus
  return rows > 0 ? <tr aria-hidden="true" style={{ height: `${rows * rowHeight}px` }} /> : null;
}

export function Table<T>(props: Props<T>) {
  const { label, columns, keyOf, selected, actions, wraps, onShown } = props;
  const own = useSignal(props.firstOrder ?? columns[0]?.title ?? "");
  const order = props.order ?? own;
  const rows = useMemo(() => sorted(props.rows, columns, order.value), [props.rows, order.value]);
  const body = useRef<HTMLTableSectionElement>(null);
  const long = rows.length > wholeMax && !wraps;
  const [begin, end] = useStretch(body, rows.length, long);
  const shown = rows.slice(begin, end);
  useEffect(() => onShown?.(shown), [rows, begin, end]);
  if (rows.length === 0) return <>{props.empty}</>;
  return (
    <div class={long ? "table long" : wraps ? "table wraps" : "table"}>
      <table aria-label={label} aria-rowcount={rows.length + 1}>
        <thead>
          <tr aria-rowindex={1}>
            {selected && (
              <td class="pick">
                <Pick label="Select all" keys={rows.map(keyOf)} of={selected} />
              </td>
            )}
            {columns.map((column) => (
              <Heading key={column.title} column={column} order={order} />
            ))}
            {actions && (
              <th scope="col" class="tools">
                <span class="unseen">Actions</span>
              </th>
            )}
          </tr>
        </thead>
        <tbody ref={body}>
          <Spacer key="before" rows={begin} />
          {shown.map((row, at) => (
            <Row key={`row ${keyOf(row)}`} row={row} at={begin + at} table={props} />
          ))}
          <Spacer key="after" rows={rows.length - end} />
        </tbody>
      </table>
    </div>
  );
}
