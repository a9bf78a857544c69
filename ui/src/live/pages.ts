import { withQuery } from "../api/urls";

export const pageSize = 1000;

/** Reads a list in pages. `position` gives an item's value for the parameter `after`. */
export async function readPages<T>(
  read: (url: string) => Promise<T[]>,
  url: string,
  position: (item: T) => string,
): Promise<T[]> {
  const all: T[] = [];
  for (let after = ""; ;) {
    const page = await read(withQuery(url, { limit: pageSize, after }));
    // A server without pages answers with the whole list.
    if (page.length > pageSize || page.some((item) => position(item) <= after)) return page;
    all.push(...page);
    const last = page[pageSize - 1];
    if (last === undefined) return all;
    after = position(last);
  }
}
