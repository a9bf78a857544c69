import { partsOf } from "../api/urls";
import { nounOf } from "../changes/resources";
import { addressOf, locateUrl } from "../live/kinds";
import { Empty } from "./basics";
import { href } from "./router";
import { Table } from "./table";

interface Target {
  kind: string;
  name: string;
  project: string;
  page?: string[];
}

function instanceTarget([name = "", below, one]: string[]): Omit<Target, "project"> {
  if (!one) return { kind: "instance", name, page: ["instances", name] };
  const kept = below === "snapshots" || below === "backups";
  return {
    kind: kept ? below.slice(0, -1) : "instance",
    name: `${name}/${one}`,
    page: ["instances", name, below ?? ""],
  };
}

function storageTarget([pool = "", , type, volume, ...more]: string[]): Omit<Target, "project"> {
  if (!volume) return { kind: "pool", name: pool, page: ["pools", pool] };
  const name = [volume, ...more.slice(1)].join("/");
  return { kind: "volume", name, page: type === "custom" ? ["volumes", pool, volume] : ["pools", pool] };
}

/** What a URL of the API names, and which page shows it. */
export function targetOf(url: string): Target {
  const { parts, query } = partsOf(url);
  const [, collection = "", ...rest] = parts;
  const [project, name = "server"] = [query.get("project") ?? "default", rest.at(-1)];
  const described = locateUrl(url);
  if (described)
    return { project, kind: nounOf(described.kind), name: described.names.join("/"), page: addressOf(described) };
  if (collection === "instances" && rest.length > 0) return { project, ...instanceTarget(rest) };
  if (collection === "storage-pools") return { project, ...storageTarget(rest) };
  if (collection === "images" && rest[0] === "aliases")
    return { project, kind: "alias", name: rest.slice(1).join("/"), page: ["images"] };
  if (collection === "images") return { project, kind: "image", name: name.slice(0, 12), page: ["images", name] };
  if (collection === "backup-status") return { project, kind: "page", name: "Backups", page: ["backups"] };
  if (collection === "operations") return { project, kind: "operation", name, page: [collection, name] };
  if (collection === "cluster" && rest[0] === "members")
    return { project, kind: "member", name, page: ["cluster", "members", name] };
  return { project, kind: collection || "server", name: /^[0-9a-f]{64}$/.test(name) ? name.slice(0, 12) : name };
}

export function ThingLink({ url }: { url: string }) {
  const { name, project, page } = targetOf(url);
  return page ? <a href={href(page, project)}>{name}</a> : <span>{name}</span>;
}

export function UsedBy({ urls }: { urls: string[] | null | undefined }) {
  return (
    <Table
      label="Used by"
      rows={urls ?? []}
      keyOf={(url) => url}
      columns={[
        { title: "Name", value: (url) => targetOf(url).name, cell: (url) => <ThingLink url={url} /> },
        { title: "Kind", value: (url) => targetOf(url).kind },
        { title: "Project", value: (url) => targetOf(url).project },
      ]}
      empty={<Empty title="Not in use" />}
    />
  );
}
