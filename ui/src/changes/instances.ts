import type { Config, Devices, Instance, InstanceType } from "../api/types";
import { inProject, withQuery } from "../api/urls";
import type { Change, Job } from "./change";
import { busLine, line, pairs, queryLine, repeated } from "./commands";
import { changeOf, deletion, instanceThing, type Named } from "./things";

export type Power = "start" | "stop" | "restart" | "freeze" | "unfreeze";

export const powerWords: Record<Power, string> = {
  start: "Start",
  stop: "Stop",
  restart: "Restart",
  freeze: "Pause",
  unfreeze: "Resume",
};
const powerOutcomes: Record<Power, string> = {
  start: "The instance boots.",
  stop: "The instance is asked to shut down. Its data stays, unless it is ephemeral.",
  restart: "The instance shuts down and boots again, so it is down for a moment.",
  freeze: "The instance's processes halt, and keep their memory.",
  unfreeze: "The instance's processes continue.",
};
const lxcVerbs: Record<Power, string> = {
  start: "start",
  stop: "stop",
  restart: "restart",
  freeze: "pause",
  unfreeze: "start",
};

export function power(instance: Named & { stateful?: boolean }, action: Power, force = false): Change {
  const how = { timeout: -1, force, stateful: action === "start" && (instance.stateful ?? false) };
  return changeOf(instanceThing(instance), {
    title: `${powerWords[action]} ${instance.name}${force ? " (forced)" : ""}`,
    method: "PUT",
    below: "/state",
    body: { action, ...how },
    outcome: force
      ? "The instance is switched off at once. What it has not written to disk is lost."
      : powerOutcomes[action],
    words: ["lxc", lxcVerbs[action], instance.name, force && "--force"],
    call: [action, force || how.stateful ? how : undefined],
  });
}

const lostWithInstance = "The instance's root disk, snapshots and backups are deleted.";

export function instanceDeletion(instance: Instance, outcome = lostWithInstance): Job {
  const deleted = { ...deletion(instanceThing(instance)), outcome };
  if (instance.status === "Stopped") return [deleted];
  // It must not be stopped for a deletion that will be refused: the plan of that says no now.
  if (/^(true|1|yes|on)$/i.test(instance.expanded_config["security.protection.delete"] ?? "")) return [deleted];
  const stopped = power(instance, "stop", true);
  if (instance.ephemeral) return [stopped];
  return [stopped, { ...deleted, outcome: undefined, unplanned: outcome }];
}

/** What a PUT takes. */
export function writableInstance(instance: Instance) {
  const { architecture, description, ephemeral, stateful, profiles, config, devices } = instance;
  return { architecture, description, ephemeral, stateful, profiles, config, devices };
}

export type Source =
  | { type: "image"; alias?: string; fingerprint?: string; server?: string; protocol?: string }
  | { type: "copy"; source: string; instance_only?: boolean }
  | { type: "none" };

export interface NewInstance extends Named {
  type: InstanceType;
  source: Source;
  description?: string;
  profiles?: string[];
  config?: Config;
  devices?: Devices;
  start?: boolean;
  target?: string;
}

/** The image servers that a stock `lxc` knows by name. */
export const imageServers = [
  { remote: "images", url: "https://images.lxd.canonical.com", title: "Linux distributions" },
  { remote: "ubuntu", url: "https://cloud-images.ubuntu.com/releases", title: "Ubuntu" },
  { remote: "ubuntu-daily", url: "https://cloud-images.ubuntu.com/daily", title: "Ubuntu, daily builds" },
  { remote: "ubuntu-minimal", url: "https://cloud-images.ubuntu.com/minimal/releases", title: "Ubuntu Minimal" },
  {
    remote: "ubuntu-minimal-daily",
    url: "https://cloud-images.ubuntu.com/minimal/daily",
    title: "Ubuntu Minimal, daily builds",
  },
];

/** As `lxc` names the image; nothing if it knows no remote for its server. */
export function imageWord({ alias, fingerprint, server }: { alias?: string; fingerprint?: string; server?: string }) {
  const name = alias ?? fingerprint?.slice(0, 12);
  if (!server) return name;
  const known = imageServers.find(({ url }) => url === server);
  return known && `${known.remote}:${name}`;
}

function creationLines(wish: NewInstance): string[] | undefined {
  const { name, project, source, config = {}, devices = {}, profiles, target } = wish;
  const origin = source.type === "image" ? imageWord(source) : source.type === "copy" ? source.source : "--empty";
  const { root, ...others } = devices;
  if (!origin || wish.description) return undefined;
  const launches = wish.start && source.type === "image" && Object.keys(others).length === 0;
  const flags = [
    source.type !== "copy" && wish.type === "virtual-machine" && "--vm",
    source.type === "copy" && source.instance_only && "--instance-only",
    ...(profiles?.length === 0
      ? ["--no-profiles"]
      : String(profiles) === "default"
        ? []
        : repeated("-p", profiles ?? [])),
    ...repeated("-c", pairs(config)),
    ...(root?.pool ? ["--storage", root.pool] : []),
    ...(root?.size ? ["-d", `root,size=${root.size}`] : []),
    ...(target ? ["--target", target] : []),
  ];
  const added = Object.entries(others).map(([device, { type, ...options }]) =>
    line(project, "lxc", "config", "device", "add", name, device, type, ...pairs(options)),
  );
  return [
    line(project, "lxc", source.type === "copy" ? "copy" : launches ? "launch" : "init", origin, name, ...flags),
    ...added,
    ...(wish.start && !launches ? [line(project, "lxc", "start", name)] : []),
  ];
}

export function instanceCreation(wish: NewInstance): Change {
  const { project, target, ...body } = wish;
  const request = { method: "POST", url: withQuery(inProject("/1.0/instances", project), { target }), body };
  return {
    ...request,
    title: `Create ${wish.type === "container" ? "container" : "virtual machine"} ${wish.name}`,
    project,
    commands: creationLines(wish) ?? [queryLine(request)],
    bus: busLine(project, `${target ? `on(${target}).` : ""}instances.create`, body),
  };
}

export function instanceImport(
  file: File | { name: string; url: string },
  project: string,
  name: string,
  pool: string,
): Change {
  return {
    title: `Import ${file.name}`,
    method: "POST",
    url: inProject("/1.0/instances", project),
    project,
    ...(file instanceof Blob ? { file } : { fileAt: file.url }),
    headers: { ...(name && { "X-LXD-name": name }), ...(pool && { "X-LXD-pool": pool }) },
    unplanned: "The backup is uploaded, validated like a new instance, and unpacked with its snapshots.",
    commands: [line(project, "lxc", "import", file.name, name || undefined, ...(pool ? ["--storage", pool] : []))],
  };
}

export function moveToMember(instance: Instance, target: string): Change {
  const live = instance.status === "Running";
  const change = changeOf(instanceThing(instance), {
    title: `Move ${instance.name} to ${target}`,
    method: "POST",
    body: { name: instance.name, migration: true, live },
    unplanned: `The instance is migrated to ${target} with its snapshots. If the migration fails, the instance stays on its current member.`,
    words: ["lxc", "move", instance.name, "--target", target],
    call: ["move", { target, live }],
  });
  return { ...change, url: withQuery(change.url, { target }) };
}

export function moveWithinServer(instance: Named, to: { pool?: string; project?: string }): Change {
  const body = { name: instance.name, migration: true, ...to };
  const flags = [...(to.pool ? ["--storage", to.pool] : []), ...(to.project ? ["--target-project", to.project] : [])];
  return changeOf(instanceThing(instance), {
    title: `Move ${instance.name} to ${to.pool ? `pool ${to.pool}` : `project ${to.project}`}`,
    method: "POST",
    body,
    words: ["lxc", "move", instance.name, ...flags],
    call: ["rename", body],
  });
}

export function rebuilding(instance: Named, fingerprint: string): Change {
  const body = { source: { type: "image", fingerprint } };
  const title = `Rebuild ${instance.name}`;
  return changeOf(instanceThing(instance), {
    title,
    method: "POST",
    below: "/rebuild",
    body,
    outcome: "Every file on the root disk is lost. The configuration, snapshots and attached volumes stay.",
    call: ["rebuild", body],
  });
}

function fileChange(instance: Named, path: string, parts: Pick<Change, "title" | "method" | "unplanned">): Change {
  const url = withQuery(inProject(`${instanceThing(instance).url}/files`, instance.project), { path });
  return { ...parts, url, project: instance.project, commands: [] };
}

export function filePush(instance: Named, path: string, file: Blob, localName: string): Change {
  const unplanned = "The file is written. An existing file is replaced, and keeps its owner and mode.";
  return {
    ...fileChange(instance, path, { title: `Write ${path}`, method: "POST", unplanned }),
    file,
    commands: [line(instance.project, "lxc", "file", "push", `./${localName}`, instance.name + path)],
  };
}

export function folderCreation(instance: Named, path: string): Change {
  return {
    ...fileChange(instance, path, {
      title: `Create ${path}`,
      method: "POST",
      unplanned: "The directory is owned by root.",
    }),
    headers: { "X-LXD-type": "directory", "X-LXD-mode": "0755" },
    commands: [`${line(instance.project, "lxc", "exec", instance.name)} ${line(undefined, "--", "mkdir", path)}`],
    bus: busLine(instance.project, `${instanceThing(instance).bus}.files.makeDirectory`, { path }),
  };
}

export function fileDeletion(instance: Named, path: string): Change {
  const unplanned = "The deletion is permanent. A directory must be empty.";
  return {
    ...fileChange(instance, path, { title: `Delete ${path}`, method: "DELETE", unplanned }),
    commands: [line(instance.project, "lxc", "file", "delete", instance.name + path)],
    bus: busLine(instance.project, `${instanceThing(instance).bus}.files.remove`, { path }),
  };
}
