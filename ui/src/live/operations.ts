import { effect } from "@preact/signals";
import { ApiError } from "../api/http";
import type { Operation, ServerEvent } from "../api/types";
import { path } from "../api/urls";
import { type Query, queryOf, useQuery } from "./query";
import { follows } from "./stream";

export const isOver = (operation: Operation) => operation.status_code >= 200;

const isOf = (id: string) => (event: ServerEvent) => event.type === "operation" && event.metadata.id === id;
const detailed = (id: string) => queryOf<Operation>(path`/1.0/operations/${id}?recursion=1`, isOf(id));

/** An operation with its steps, as they go on. */
export const useOperation = (id: string | undefined): Query<Operation> => useQuery(id, detailed);

/**
 * Resolves when the operation has succeeded, also if the daemon was restarted meanwhile. Events tell its end where
 * they reach us: a request that waits would take one of the browser's six connections.
 */
export function succeeded(id: string, project: string): Promise<Operation> {
  const query = follows(project) ? detailed(id) : queryOf<Operation>(path`/1.0/operations/${id}/wait`, isOf(id));
  const stops = [query.begin()];
  return new Promise<Operation>((resolve, reject) => {
    const judge = () => {
      const { data, error } = query;
      if (error && !error.unreachable) reject(error);
      else if (data?.status_code === 200) resolve(data);
      else if (data && isOver(data)) reject(new ApiError(data.err || data.status, 400));
    };
    stops.push(effect(judge));
  }).finally(() => {
    for (const stop of stops) stop();
  });
}
