import { count } from "../../text/units";
import { idOf, type Tier, type TreeNode } from "./tree";

const usualLength = 5;
const step = 50;

/** How many entries the user has chosen to see, by the ID of a list. */
export type Lengths = ReadonlyMap<string, number>;

interface List<T> {
  id: string;
  tier: Tier;
  noun: string;
  /** Completes the noun for a screen reader: "on network lan". */
  owner: string;
  entries: T[];
  nodeOf(entry: T): TreeNode;
  /** Describes the entries that are not shown. */
  summary?(hidden: T[]): string[];
}

/** The nodes of the first entries. A long list ends with a node that shows more of them, or fewer again. */
export function collapsed<T>(list: List<T>, lengths: Lengths): TreeNode[] {
  const { id, tier, noun, owner, entries, nodeOf, summary } = list;
  if (entries.length <= usualLength + 1) return entries.map(nodeOf);
  const length = lengths.get(id) ?? usualLength;
  const hidden = entries.slice(length);
  const common = { id: idOf("more", id), kind: "more", tier, role: `List of ${noun}s ${owner}` } as const;
  const [next] = hidden;
  const last: TreeNode = next
    ? {
        ...common,
        title: `Show ${Math.min(hidden.length, step)} more`,
        lines: [[count(hidden.length, `hidden ${noun}`), ...(summary?.(hidden) ?? [])].join(" · ")],
        resize: { list: id, length: length + step, focus: nodeOf(next).id },
      }
    : { ...common, title: "Show fewer", lines: [], resize: { list: id, length: usualLength, focus: common.id } };
  return [...entries.slice(0, length).map(nodeOf), last];
}
