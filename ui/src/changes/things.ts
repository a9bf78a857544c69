import { inProject, path } from "../api/urls";
import type { Change } from "./change";
import { busLine, line, pairs, queryLine } from "./commands";
import { type Difference, differences } from "./differences";

/** A thing as REST, `lxc` and the bus call it. */
export interface Thing {
  noun: string;
  name: string;
  project?: string;
  url: string;
  /** Its path on the bus, if the page knows it. */
  bus?: string;
  /** The command's words for a verb; none: `lxc query` has to do. */
  lxc?: (verb: string) => string[];
  /** Of a cluster: the member that has it. */
  member?: string;
  /** The server makes no plans of its changes. */
  direct?: boolean;
}

export interface Named {
  name: string;
  project: string;
}

const lxcOf =
  (group: string, ...names: string[]) =>
  (verb: string) => ["lxc", ...group.split(" "), ...verb.split(" "), ...names];

function plain(noun: string, collection: string, bus: string, group?: string) {
  return (name: string, project?: string): Thing => ({
    noun,
    name,
    project,
    url: `/1.0/${collection}/${encodeURIComponent(name)}`,
    bus: `${bus}(${name})`,
    lxc: group ? lxcOf(group, name) : undefined,
  });
}

export const aliasThing = plain("alias", "images/aliases", "images.alias", "image alias");

export const imageThing = (fingerprint: string, project: string): Thing => ({
  ...plain("image", "images", "images.get", "image")(fingerprint, project),
  name: fingerprint.slice(0, 12),
});

export const certificateThing = (fingerprint: string, name: string): Thing => ({
  ...plain("certificate", "certificates", "auth.certificates.get")(fingerprint),
  name,
});

export const memberThing = (name: string): Thing => ({
  ...plain("member", "cluster/members", "cluster.member", "cluster")(name),
  direct: true,
});

export const memberGroupThing = (name: string): Thing => ({
  ...plain("cluster group", "cluster/groups", "cluster.group", "cluster group")(name),
  direct: true,
});

export const serverThing: Thing = { noun: "server", name: "settings", url: "/1.0", bus: "", lxc: lxcOf("config") };

export function identityThing(method: string, id: string, name: string): Thing {
  const url = path`/1.0/auth/identities/${method}/${id}`;
  return { noun: "identity", name, url, bus: `auth.identities.get(${method},${id})` };
}

export function instanceThing({ name, project }: Named): Thing {
  const lxc = (verb: string) => (/^(set|unset|device)/.test(verb) ? lxcOf("config", name)(verb) : ["lxc", verb, name]);
  return { ...plain("instance", "instances", "instances.get")(name, project), lxc };
}

export function volumeThing(pool: string, name: string, project: string, location?: string): Thing {
  const member = location === "none" ? undefined : location || undefined;
  return {
    noun: "volume",
    name,
    project,
    member,
    url: path`/1.0/storage-pools/${pool}/volumes/custom/${name}`,
    bus: `${member ? `on(${member}).` : ""}pools.get(${pool}).volume(custom,${name})`,
    lxc: (verb) => [...lxcOf("storage volume", pool, name)(verb), ...(member ? [`--target=${member}`] : [])],
  };
}

/** The URL of the thing, or of something below it, for a request. */
export function urlOf(thing: Thing, below = ""): string {
  const url = inProject(thing.url + below, thing.project);
  return thing.member ? `${url}${url.includes("?") ? "&" : "?"}target=${encodeURIComponent(thing.member)}` : url;
}

interface Parts extends Partial<Change> {
  title: string;
  method: string;
  below?: string;
  /** The command, without the project. */
  words?: (string | false | undefined)[];
  /** The thing's method on the bus, and its parameters. */
  call?: [string, unknown?];
}

export function changeOf(thing: Thing, { below, words, call, ...parts }: Parts): Change {
  const request = { url: urlOf(thing, below), ...parts };
  return {
    project: thing.project,
    commands: [words ? line(thing.project, ...words) : queryLine(request)],
    bus:
      call && thing.bus !== undefined
        ? busLine(thing.project, [thing.bus, call[0]].filter(Boolean).join("."), call[1])
        : undefined,
    unplanned: thing.direct ? `${parts.title}, in one commit of the cluster.` : undefined,
    ...request,
  };
}

export function deletion(thing: Thing): Change {
  const title = `Delete ${thing.noun} ${thing.name}`;
  const outcome = {
    volume: `Deletes volume ${thing.name} with its data, snapshots and backups.`,
    image: "Deletes the image. Instances that were created from it keep working.",
  }[thing.noun];
  return changeOf(thing, { title, outcome, method: "DELETE", words: thing.lxc?.("delete"), call: ["delete"] });
}

export function renaming(thing: Thing, name: string): Change {
  return changeOf(thing, {
    title: `Rename ${thing.noun} ${thing.name} to ${name}`,
    method: "POST",
    body: thing.noun === "member" ? { server_name: name } : { name },
    words: thing.lxc && [...thing.lxc("rename"), name],
    call: [thing.noun === "volume" ? "move" : "rename", { name }],
  });
}

/** The command for one difference, if there is one. */
function wordsOf(thing: Thing, { path: [field, name = "", option], before, after }: Difference): string[] | undefined {
  const { lxc } = thing;
  if (!lxc) return undefined;
  if (field === "config" && name)
    return after === undefined ? [...lxc("unset"), name] : [...lxc("set"), `${name}=${after}`];
  if (field === "profiles" && thing.noun === "instance") return ["lxc", "profile", "assign", thing.name, String(after)];
  if (field !== "devices" || !name || option === "type") return undefined;
  if (option && after === undefined) return [...lxc("device unset"), name, option];
  if (option) return [...lxc("device set"), name, `${option}=${after}`];
  if (before !== undefined) return [...lxc("device remove"), name];
  const { type = "", ...options } = after as Record<string, string>;
  return [...lxc("device add"), name, type, ...pairs(options)];
}

function updateCall(thing: Thing, body: object): [string, unknown] {
  if (thing.noun === "instance") return ["update", body];
  if (thing !== serverThing) return ["update", { body }];
  const config = Object.entries("config" in body ? (body.config as object) : {});
  return ["updateServer", { config: config.map(([key, value]) => ({ key, value })) }];
}

/** `before` and `after` have the fields that a PUT takes. The server refuses it if the thing is not as it was read. */
export function update<T extends object>(thing: Thing, before: T, after: T, etag?: string): Change {
  const found = differences(before, after);
  const commands = found.map((each) => wordsOf(thing, each));
  const change = changeOf(thing, {
    title: `Change ${thing.noun} ${thing.name}`,
    method: "PUT",
    body: after,
    headers: etag ? { "If-Match": etag } : {},
    differences: found,
    call: updateCall(thing, after),
  });
  if (commands.includes(undefined)) return change;
  return { ...change, commands: commands.map((words) => line(thing.project, ...(words ?? []))) };
}

interface Creation {
  noun: string;
  collection: string;
  project?: string;
  body: Record<string, unknown>;
  name?: unknown;
  /** None: `lxc query` has to do. */
  words?: (string | false | undefined)[];
  bus?: string;
}

export function creation({ noun, collection, project, body, name = body.name, words, bus }: Creation): Change {
  const request = { method: "POST", url: inProject(`/1.0/${collection}`, project), body };
  const complete = words && !body.description; // the commands of lxc 5.0 take no description
  return {
    ...request,
    title: `Create ${noun} ${name}`,
    project,
    commands: [complete ? line(project, "lxc", ...words) : queryLine(request)],
    bus: bus && busLine(project, bus, body),
  };
}
