import type { KeyHelp, ResourceKind } from "../api/types";
import { kinds } from "../live/kinds";
import { session } from "../live/session";

export interface Key extends KeyHelp {
  name: string;
  section: string;
}

/** The keys that the server explains for such a thing: "instance", "network-bridge", "storage-dir". */
export function keysOf(entity: string, only?: string): Key[] {
  const sections = Object.entries(session.value?.metadata.configs[entity] ?? {});
  return sections
    .filter(([section]) => !only || section === only)
    .flatMap(([section, { keys }]) =>
      keys.flatMap((one) => Object.entries(one).map(([name, help]) => ({ ...help, name, section }))),
    );
}

const entityOf = ({ type }: ResourceKind) => type.replaceAll("_", "-");

/** The values of a resource's field "type". Other kinds, such as "network-forward", are no types of network. */
export function typesOf(kind: ResourceKind): string[] {
  const [prefix, others] = [`${entityOf(kind)}-`, kinds().map(entityOf)];
  const entities = Object.keys(session.value?.metadata.configs ?? {}).filter((each) => !others.includes(each));
  return entities.filter((each) => each.startsWith(prefix)).map((each) => each.slice(prefix.length));
}

/** The config keys of a resource, which may depend on its field "type". */
export const keysFor = (kind: ResourceKind, type: unknown) =>
  [...new Set([entityOf(kind), kind.type, `${entityOf(kind)}-${type}`])].flatMap((entity) => keysOf(entity));

export const isOpen = (key: Key) => key.name.endsWith("*");

/** Its own row, or that of a family such as user.*. */
export function helpFor(keys: Key[], name: string): Key | undefined {
  return (
    keys.find((key) => key.name === name) ?? keys.find((key) => isOpen(key) && name.startsWith(key.name.slice(0, -1)))
  );
}

export function choicesOf(key: Key | undefined): string[] | undefined {
  if (key?.type === "bool") return ["true", "false"];
  return /^One of: (.*)/.exec(key?.longdesc ?? "")?.[1]?.split(/[ ,]+/);
}

export const defaultOf = (key: Key | undefined) => key?.defaultdesc?.replaceAll("`", "");
