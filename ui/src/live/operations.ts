import { effect } from "@preact/signals";
import { ApiError } from "../api/http";
import type { Operation, ServerEvent } from "../api/types";
import { inProject, path } from "../api/urls";
import { type Query, queryOf, useQuery } from "./query";
import { usualProject } from "./session";
import { follows, listen } from "./stream";

export const isOver = (operation: Operation) => operation.status_code >= 200;

export const operationUrl = (id: string, below = "") => inProject(path`/1.0/operations/${id}` + below, usualProject());

const isOf = (id: string) => (event: ServerEvent) => event.type === "operation" && event.metadata.id === id;
const detailed = (id: string) => queryOf<Operation>(operationUrl(id, "?recursion=1"), isOf(id));

/** An operation with its steps, as they go on. */
export const useOperation = (id: string | undefined): Query<Operation> => useQuery(id, detailed);

const endsKept = 500; // an operation may end before its request is answered
const askAfterMilliseconds = 2000;

const ends = new Map<string, Operation>();
const waiting = new Map<string, (end: Operation) => void>();

listen({
  event({ type, metadata }) {
    if (type !== "operation" || !isOver(metadata)) return;
    waiting.get(metadata.id)?.(metadata);
    ends.set(metadata.id, metadata);
    if (ends.size > endsKept) ends.delete(ends.keys().next().value ?? "");
  },
});

/**
 * Resolves when the operation has ended, also if the daemon was restarted meanwhile. Its event tells that, where it
 * reaches us: a request that waits would take one of the browser's six connections.
 */
function ended(id: string, project: string): Promise<Operation> {
  const hears = follows(project);
  const query = queryOf<Operation>(operationUrl(id, hears ? "" : "/wait"), () => false);
  const stops: (() => void)[] = [];
  // One that takes long is also read, and again after each loss of the stream, since a gap may take its event.
  const later = setTimeout(() => stops.push(query.begin()), hears ? askAfterMilliseconds : 0);
  return new Promise<Operation>((resolve, reject) => {
    const judge = () => {
      const [last, error] = [ends.get(id) ?? query.data, query.error];
      if (last && isOver(last)) resolve(last);
      else if (error && !error.unreachable) reject(error);
    };
    waiting.set(id, resolve);
    stops.push(effect(judge));
  }).finally(() => {
    clearTimeout(later);
    waiting.delete(id);
    for (const stop of stops) stop();
  });
}

export async function succeeded(id: string, project: string): Promise<Operation> {
  const end = await ended(id, project);
  if (end.status_code !== 200) throw new ApiError(end.err || end.status, 400);
  return end;
}
