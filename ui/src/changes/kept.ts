import { path } from "../api/urls";
import type { Change } from "./change";
import { changeOf, type Thing } from "./things";

// Snapshots and backups, which instances and custom volumes have alike.

const noun = { snapshots: "snapshot", backups: "backup" } as const;
const method = { snapshots: "Snapshot", backups: "Backup" } as const;
export type KeptKind = keyof typeof noun;

/** The command for `verb` on one snapshot, which lxc calls THING/SNAPSHOT. */
function onSnapshot(thing: Thing, verb: string, name: string): string[] | undefined {
  const words = thing.lxc?.(verb) ?? [];
  const at = words.lastIndexOf(thing.name);
  return words.with(at, `${thing.name}/${name}`);
}

export function snapshotting(
  thing: Thing,
  name: string,
  stateful: boolean,
  expires?: string,
  description?: string,
): Change {
  const body = {
    name,
    ...(description && { description }),
    ...(stateful && { stateful }),
    ...(expires && { expires_at: expires }),
  };
  return changeOf(thing, {
    title: `Take a snapshot of ${thing.name}`,
    method: "POST",
    below: "/snapshots",
    body,
    outcome: `Saves the present state of ${thing.name} in its pool. A snapshot is lost with that pool.`,
    words:
      expires || description
        ? undefined
        : [...(thing.lxc?.("snapshot") ?? []), name || undefined, stateful && "--stateful"],
    call: ["snapshot", body],
  });
}

/** The sentence about what an archive lacks, with a space before it. */
export const omittedData = (thing: Thing): string =>
  thing.noun === "instance" ? " The archive lacks the data in attached volumes and host directories." : "";

export function backingUp(thing: Thing, name: string, alone: boolean, expires?: string): Change {
  const body = { name, [`${thing.noun}_only`]: alone, ...(expires && { expires_at: expires }) };
  return changeOf(thing, {
    title: `Back up ${thing.name}`,
    method: "POST",
    below: "/backups",
    body,
    outcome: `Packs ${thing.name}${alone ? "" : " and its snapshots"} into an archive on the server. ${thing.name} does not change.${omittedData(thing)}`,
    call: ["backup", body],
  });
}

export function restoring(thing: Thing, snapshot: string, stateful: boolean): Change {
  const body = { restore: snapshot, ...(stateful && { stateful }) };
  return changeOf(thing, {
    title: `Restore ${thing.name} to ${snapshot}`,
    method: "PUT",
    body,
    outcome: `The files of ${thing.name} go back to snapshot ${snapshot}. What was written since then is lost.`,
    words: [...(thing.lxc?.("restore") ?? []), snapshot, stateful && "--stateful"],
    call: stateful ? ["update", body] : ["restore", { snapshot }],
  });
}

export function keptDeletion(thing: Thing, kind: KeptKind, name: string): Change {
  return changeOf(thing, {
    title: `Delete ${noun[kind]} ${name} of ${thing.name}`,
    method: "DELETE",
    below: path`/${kind}/${name}`,
    outcome: `${thing.name} can no longer be restored from this ${noun[kind]}. Its present data stays.`,
    words: kind === "snapshots" ? onSnapshot(thing, "delete", name) : undefined,
    call: [`delete${method[kind]}`, { [noun[kind]]: name }],
  });
}

export function keptRenaming(thing: Thing, kind: KeptKind, name: string, to: string): Change {
  return changeOf(thing, {
    title: `Rename ${noun[kind]} ${name} to ${to}`,
    method: "POST",
    below: path`/${kind}/${name}`,
    body: { name: to },
    words: kind === "snapshots" ? [...(onSnapshot(thing, "rename", name) ?? []), `${thing.name}/${to}`] : undefined,
    call: [`rename${method[kind]}`, { [noun[kind]]: name, name: to }],
  });
}
