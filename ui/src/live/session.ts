import { computed, signal } from "@preact/signals";
import { type ApiError, asApiError, get } from "../api/http";
import { poolKind } from "../api/pool_kind";
import type { Entitled, Identity, Metadata, Project, ResourceKind, Server } from "../api/types";
import { partsOf, withQuery } from "../api/urls";

/** Who uses the page, and what the server is. */
export interface Session {
  server: Server;
  metadata: Metadata;
  kinds: ResourceKind[];
  projects: Project[];
  identity?: Identity;
  rights: "all" | "projects" | "groups";
}

export const session = signal<Session | undefined>(undefined);
/** The server does not know this browser. `oidc`: it has an identity provider. */
export const stranger = signal<{ oidc: boolean; reason?: string } | undefined>(undefined);

export const clustered = computed(() => session.value?.server.environment.server_clustered ?? false);

function asked(url: string, type: string, known: Pick<Session, "rights" | "metadata"> | undefined): string {
  if (known?.rights !== "groups") return url;
  const names = known.metadata.entities[type]?.entitlements.map((each) => each.name);
  return withQuery(url, { "with-access-entitlements": names?.join(",") });
}

/** The URL that tells with each thing of that type what the caller may do with it. */
export const withRights = (url: string, type: string) => asked(url, type, session.peek());

function rightsOf(identity: Identity | undefined): Session["rights"] {
  if (identity?.fine_grained) return "groups";
  return identity?.type.includes("(restricted)") ? "projects" : "all";
}

/** Who has a right on one instance works in its project, although he may not view the project itself. */
function withUnlisted(listed: Project[], identity: Identity | undefined): Project[] {
  const named = identity?.effective_permissions?.flatMap(({ url }) => partsOf(url).query.get("project") ?? []);
  const unlisted = [...new Set(named)].filter((name) => !listed.some((one) => one.name === name));
  return [...listed, ...unlisted.map((name) => ({ name, description: "", config: {} }))];
}

const projectsUrl = "/1.0/projects?recursion=1";

async function read(server: Server): Promise<Session> {
  const [metadata, kinds, identity, listed] = await Promise.all([
    get<Metadata>("/1.0/metadata/configuration"),
    get<ResourceKind[]>("/1.0/metadata/resources"),
    server.auth_user_method === "unix" ? undefined : get<Identity>("/1.0/auth/identities/current"),
    get<Project[]>(projectsUrl),
  ]);
  const known = { metadata, kinds: [poolKind, ...kinds], identity, rights: rightsOf(identity) };
  const [projects, entitled] =
    known.rights === "groups"
      ? await Promise.all([
          get<Project[]>(asked(projectsUrl, "project", known)),
          get<Server>(asked("/1.0", "server", known)),
        ])
      : [listed, server];
  return { ...known, projects: withUnlisted(projects, identity), server: entitled };
}

let newest = 0;

/** Reads who we are now. False: nobody. Fails if the server does not answer. */
export async function loadSession(): Promise<boolean> {
  const mine = ++newest;
  try {
    const server = await get<Server>("/1.0");
    const found = server.auth === "trusted" ? await read(server) : undefined;
    if (mine !== newest) return found !== undefined;
    if (found) session.value = found;
    stranger.value = found ? undefined : { oidc: server.auth_methods.includes("oidc") };
    return found !== undefined;
  } catch (problem) {
    const refusal: ApiError = asApiError(problem);
    if (refusal.status !== 401 && refusal.status !== 403) throw refusal;
    stranger.value = { oidc: false, reason: refusal.message };
    return false;
  }
}

// A certificate that is restricted to projects may do everything with these, and nothing with others.
const tenantTypes = ["instance", "image", "image_alias", "profile", "storage_volume"];

/** Shapes what is offered. The server judges again. */
export function may(entitlement: string, type: string, thing: Entitled | undefined): boolean {
  const rights = session.value?.rights;
  if (rights === "groups") return thing?.access_entitlements?.includes(entitlement) ?? false;
  const ofTenants =
    tenantTypes.includes(type) || session.value?.kinds.some((kind) => kind.type === type && kind.tenants_may_change);
  return rights === "all" || (rights === "projects" && Boolean(ofTenants));
}

export const mayOnServer = (entitlement: string) => may(entitlement, "server", session.value?.server);

export function mayInProject(entitlement: string, name: string): boolean {
  const project = session.value?.projects.find((each) => each.name === name);
  if (session.value?.rights === "projects") return project !== undefined;
  return may(entitlement, "project", project);
}

/** The project whose networks, ACLs and address sets this project uses. */
export function networkHome(name: string): string {
  const own = session.value?.projects.find((each) => each.name === name)?.config["features.networks"];
  return /^(true|1|yes|on)$/i.test(own ?? "") ? name : "default";
}

/** For what the server finds by an id, but judges in a project: any that the caller knows will do. */
export function usualProject(): string {
  const names = session.value?.projects.map(({ name }) => name) ?? [];
  return names.includes("default") ? "default" : (names[0] ?? "default");
}
