import type { Operation } from "../api/types";
import { partsOf } from "../api/urls";
import { running } from "./running";
import { session } from "./session";

// A shell in a container is an operation of the server, so it outlives the page, and every window can list it.

const marker = "troupe-web-shell";
export const shellCommand = ["sh", "-c", "command -v bash >/dev/null && exec bash -l; exec sh -l", marker];

export const isShell = ({ metadata }: Operation) =>
  Array.isArray(metadata?.command) && metadata.command.at(-1) === marker;

export interface Shell {
  id: string;
  project: string;
  name: string;
}

/** The shells of this user, the oldest first. */
export function openShells(): Shell[] {
  const me = session.value?.server.auth_user_name;
  return [...running.value.values()]
    .filter((one) => isShell(one) && one.requestor?.username === me)
    .map(({ id, resources }) => {
      const { parts, query } = partsOf(resources?.instances?.[0] ?? "");
      return { id, project: query.get("project") ?? "default", name: parts[2] ?? "" };
    })
    .sort((a, b) => a.id.localeCompare(b.id));
}
