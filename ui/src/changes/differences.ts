/** One value that is to be another. Where `before` or `after` is undefined, there is none. */
export interface Difference {
  path: string[];
  before: unknown;
  after: unknown;
}

type Tree = Record<string, unknown>;

const isTree = (value: unknown): value is Tree => typeof value === "object" && value !== null && !Array.isArray(value);
const own = (tree: Tree, key: string) => (Object.hasOwn(tree, key) ? tree[key] : undefined);

/** Goes into objects. Lists are compared whole. */
export function differences(before: unknown, after: unknown, path: string[] = []): Difference[] {
  if (!isTree(before) || !isTree(after))
    return JSON.stringify(before) === JSON.stringify(after) ? [] : [{ path, before, after }];
  const keys = [...new Set([...Object.keys(before), ...Object.keys(after)])].sort();
  return keys.flatMap((key) => differences(own(before, key), own(after, key), [...path, key]));
}

function withValue(tree: unknown, [key, ...rest]: string[], value: unknown): unknown {
  if (key === undefined) return value;
  if (!isTree(tree)) return tree; // an option of a device that somebody has removed does not bring it back
  const { [key]: _, ...others } = tree;
  const inner = withValue(own(tree, key), rest, value);
  return inner === undefined ? others : { ...tree, [key]: inner };
}

/** Lays somebody's edits over a thing, which others may have changed since. */
export function applied<T>(thing: T, edits: Difference[]): T {
  return edits.reduce<unknown>((sofar, { path, after }) => withValue(sofar, path, after), thing) as T;
}

/** An empty value unsets its key. */
export function withoutEmpty(config: Record<string, string>): Record<string, string> {
  return Object.fromEntries(Object.entries(config).filter(([, value]) => value !== ""));
}
