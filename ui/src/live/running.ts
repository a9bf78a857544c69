import { signal } from "@preact/signals";
import { get } from "../api/http";
import type { Operation } from "../api/types";
import { isOver } from "./operations";
import { listen } from "./stream";

/** The operations that have not ended, of all projects, by their id. */
export const running = signal<ReadonlyMap<string, Operation>>(new Map());

let heard: Operation[] | undefined; // while the list is being read

function withNews(known: Iterable<Operation>, news: Operation[]): Map<string, Operation> {
  const all = new Map([...known, ...news].map((each) => [each.id, each]));
  return new Map([...all].filter(([, each]) => !isOver(each)));
}

async function read(): Promise<void> {
  const meanwhile: Operation[] = [];
  heard = meanwhile;
  const url = "/1.0/operations?recursion=1&all-projects=true";
  const byStatus = await get<Record<string, Operation[]>>(url).catch(() => undefined);
  if (heard !== meanwhile) return;
  heard = undefined;
  if (byStatus) running.value = withNews(Object.values(byStatus).flat(), meanwhile);
}

export function followOperations(): void {
  listen({
    back: read,
    event({ type, metadata }) {
      if (type !== "operation") return;
      heard?.push(metadata);
      running.value = withNews(running.peek().values(), [metadata]);
    },
  });
}
