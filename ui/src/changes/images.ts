import type { CatalogEntry } from "../api/types";
import { inProject } from "../api/urls";
import type { Change } from "./change";
import { busLine, line, queryLine } from "./commands";
import { imageWord } from "./instances";
import { changeOf, creation, type Thing } from "./things";

const aliasesOf = (alias: string) => (alias ? [{ name: alias }] : []);
const aliasFlag = (alias: string) => alias !== "" && `--alias=${alias}`;

function imagePost(project: string, title: string, body: object, method: string, words?: (string | false)[]): Change {
  const request = { method: "POST", url: inProject("/1.0/images", project), body };
  const commands = [words ? line(project, "lxc", ...words) : queryLine(request)];
  return { ...request, title, project, commands, bus: busLine(project, `images.${method}`, body) };
}

export function publishing(project: string, source: string, alias: string): Change {
  const body = {
    source: { type: source.includes("/") ? "snapshot" : "instance", name: source },
    aliases: aliasesOf(alias),
  };
  return imagePost(project, `Publish an image of ${source}`, body, "publish", ["publish", source, aliasFlag(alias)]);
}

export function imageDownload(
  project: string,
  from: { server: string; protocol: string; entry: CatalogEntry },
  alias: string,
  autoUpdate: boolean,
): Change {
  const { server, protocol, entry } = from;
  const name = entry.aliases[0] ?? entry.fingerprint;
  const source = { type: "image", mode: "pull", server, protocol, alias: name, image_type: entry.type };
  const origin = imageWord(source);
  const flags = [entry.type === "virtual-machine" && "--vm", aliasFlag(alias), autoUpdate && "--auto-update"];
  // With --project, lxc would look for the image in that project of the other server.
  const words = origin && project === "default" ? ["image", "copy", origin, "local:", ...flags] : undefined;
  const body = { source, aliases: aliasesOf(alias), auto_update: autoUpdate };
  return imagePost(project, `Download ${name}`, body, "copy", words);
}

export function imageUpload(project: string, file: File, rootfs: File | undefined, machine: boolean): Change {
  const form = new FormData();
  form.append("metadata", file);
  if (rootfs) form.append(machine ? "rootfs.img" : "rootfs", rootfs);
  return {
    title: `Upload ${file.name}`,
    method: "POST",
    url: inProject("/1.0/images", project),
    project,
    file: rootfs ? form : file,
    headers: { "X-LXD-filename": file.name },
    unplanned: "The image is uploaded, checked and stored.",
    commands: [line(project, "lxc", "image", "import", file.name, rootfs?.name)],
  };
}

export function aliasCreation(project: string, name: string, target: string): Change {
  const words = ["image", "alias", "create", name, target];
  return creation({
    noun: "alias",
    collection: "images/aliases",
    project,
    body: { name, target },
    words,
    bus: "images.createAlias",
  });
}

export function imageRefresh(thing: Thing): Change {
  const title = `Check for a newer version of ${thing.name}`;
  return changeOf(thing, {
    title,
    method: "POST",
    below: "/refresh",
    words: thing.lxc?.("refresh"),
    call: ["refresh"],
  });
}
