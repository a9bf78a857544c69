import type { Entitled, Located, ResourceKind } from "../api/types";
import { partsOf, urlFor, withQuery } from "../api/urls";
import { plural } from "../text/names";
import { about, usage, useLive } from "./query";
import { may, mayInProject, mayOnServer, networkHome, session, withRights } from "./session";

// The kinds of resource that the server describes in GET /1.0/metadata/resources.

export const kinds = () => session.value?.kinds ?? [];

function kindOf(type: string): ResourceKind {
  const kind = kinds().find((each) => each.type === type);
  if (!kind) throw new Error(`The server has no resource kind "${type}"`);
  return kind;
}

export const locate = (type: string, project?: string, ...names: string[]) => ({ kind: kindOf(type), names, project });

/** The ancestors, the outermost first, and then the kind itself. */
const lineage = (kind: ResourceKind): ResourceKind[] =>
  kind.parent ? [...lineage(kindOf(kind.parent)), kind] : [kind];

const isVisible = (kind: ResourceKind) => !kind.administrators_only || session.value?.rights === "all";

/** The visible kinds that are nested in this type. The empty type gives the top-level kinds. */
export const childrenOf = (type: string) => kinds().filter((kind) => kind.parent === type && isVisible(kind));

/** The kind's part of a page address: "network-acls", or "forwards" below a network. */
export const segmentOf = ({ parent, type, url }: ResourceKind) =>
  parent ? (url.split("/").at(-2) ?? "") : plural(type === "storage_pool" ? "pool" : type).replaceAll("_", "-");

/** The page address of a resource, or of a list if the last name is missing. */
export const addressOf = ({ kind, names }: Located) =>
  lineage(kind).flatMap((each, depth) => [segmentOf(each), ...names.slice(depth, depth + 1)]);

/** The resource that an API URL names, if it is of a described kind. */
export function locateUrl(url: string): Located | undefined {
  const { parts } = partsOf(url);
  for (const kind of kinds()) {
    const pattern = partsOf(kind.url).parts;
    if (pattern.length === parts.length && pattern.every((each, at) => each.startsWith("{") || each === parts[at]))
      return { kind, names: parts.filter((_, at) => pattern[at]?.startsWith("{")) };
  }
}

/** Follows a resource, or a list if the last name is missing. `more`: prefixes of further events that change it. */
export function useResource<T>({ kind, names, project }: Located, more: string[] = []) {
  const recursion = names.length < lineage(kind).length && 1;
  const scoped = kind.in_project || kind.type === "storage_pool"; // a restricted client reads pools through its project
  const where = project === "*" ? { "all-projects": true } : { project: scoped && project };
  const url = withQuery(urlFor(kind.url, names), { recursion, ...where });
  const users = kind.in_project ? ["project", "profile", ...usage] : [];
  return useLive<T>(withRights(url, kind.type), about(...lineage(kind).map(({ event }) => event), ...users, ...more));
}

/** Otherwise the entitlements on the parent apply. */
const hasEntitlements = ({ type }: ResourceKind) =>
  Boolean(session.value?.metadata.entities[type]?.entitlements.length);

const networkTypes = ["network", "network_acl", "network_address_set"];

/** The networks of project default are the host's. A client that is restricted to projects cannot change them. */
const isHostNetworking = (kind: ResourceKind, project: string) =>
  lineage(kind).some(({ type }) => networkTypes.includes(type)) && networkHome(project) === "default";

/**
 * Whether to offer an action. `resources`: the ancestors, and then the resource itself unless it is to be created.
 * The server authorizes the request again.
 */
export function mayChange(verb: "create" | "edit" | "delete", at: Located, resources: Entitled[]): boolean {
  const { kind, project = "default" } = at;
  if (session.value?.rights === "projects" && isHostNetworking(kind, project)) return false;
  if (session.value?.rights !== "groups") return may("can_edit", kind.type, undefined);
  if (kind.administrators_only) return false;
  if (!hasEntitlements(kind)) return mayChange("edit", { ...at, kind: kindOf(kind.parent) }, resources);
  if (verb !== "create") return may(`can_${verb}`, kind.type, resources[lineage(kind).length - 1]);
  const entitlement = `can_create_${plural(kind.type)}`;
  return kind.in_project ? mayInProject(entitlement, project) : mayOnServer(entitlement);
}
