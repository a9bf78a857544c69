import type { Config } from "../api/types";
import { inProject, path, withQuery } from "../api/urls";
import type { Change } from "./change";
import { line, pairs } from "./commands";
import { changeOf, creation, type Thing } from "./things";

interface NewVolume {
  project: string;
  pool: string;
  name: string;
  /** Of a cluster: the member that gets it. */
  target?: string;
}

function volumeCreation({ project, pool, name, target }: NewVolume, more: object, words?: string[]): Change {
  const change = creation({
    noun: "volume",
    collection: path`storage-pools/${pool}/volumes/custom`,
    project,
    body: { name, type: "custom", ...more },
    words: words && ["storage", "volume", ...words, ...(target ? ["--target", target] : [])],
    bus: `${target ? `on(${target}).` : ""}pools.get(${pool}).createVolume`,
  });
  const url = withQuery(change.url, { target });
  return { ...change, url, commands: change.commands.map((each) => (words ? each : each.replace(change.url, url))) };
}

export function emptyVolume(wish: NewVolume, contentType: string, config: Config): Change {
  const words = ["create", wish.pool, wish.name, `--type=${contentType}`, ...pairs(config)];
  return volumeCreation(wish, { content_type: contentType, config }, words);
}

export function copiedVolume(wish: NewVolume, from: { pool: string; name: string }): Change {
  const words = ["copy", `${from.pool}/${from.name}`, `${wish.pool}/${wish.name}`];
  return volumeCreation(wish, { source: { type: "copy", pool: from.pool, name: from.name } }, words);
}

export function fetchedIso(wish: NewVolume, url: string, sha256: string): Change {
  const source = { type: "url", url, ...(sha256 && { sha256 }) };
  return { ...volumeCreation(wish, { content_type: "iso", source }), title: `Download ISO image ${wish.name}` };
}

export function uploadedVolume(
  { project, pool, name, target }: NewVolume,
  file: File | { name: string; url: string },
  type: "iso" | "backup",
): Change {
  const words = ["import", pool, file.name, name, `--type=${type}`, ...(target ? ["--target", target] : [])];
  return {
    title: `Upload ${file.name}`,
    method: "POST",
    url: withQuery(inProject(path`/1.0/storage-pools/${pool}/volumes/custom`, project), { target }),
    project,
    ...(file instanceof Blob ? { file } : { fileAt: file.url }),
    headers: { "X-LXD-name": name, "X-LXD-type": type },
    unplanned: `The file is uploaded, and becomes the volume ${name} in pool ${pool}.`,
    commands: [line(project, "lxc", "storage", "volume", ...words)],
  };
}

export function volumeMove(thing: Thing, from: string, pool: string): Change {
  const body = { name: thing.name, pool };
  return changeOf(thing, {
    title: `Move volume ${thing.name} to pool ${pool}`,
    method: "POST",
    body,
    words: thing.member
      ? undefined
      : ["lxc", "storage", "volume", "move", `${from}/${thing.name}`, `${pool}/${thing.name}`],
    call: ["move", body],
  });
}

/** What an ISO image is called by its file or URL: "debian-13.1.0-amd64-netinst". */
export function isoName(source: string): string {
  const file = source.split(/[?#]/)[0]?.split("/").at(-1) ?? "";
  return (
    file
      .replace(/\.iso$/i, "")
      .replace(/[^\w.-]+/g, "-")
      .replace(/^[.-]+|-+$/g, "")
      .slice(0, 60) || "installer"
  );
}
