import type { Instance } from "../api/types";

const kinds = { container: "container", "virtual-machine": "virtual-machine vm" };

/** The button says Pause, and so does the state. */
export const statusWord = (status: string) => ({ Frozen: "Paused", Freezing: "Pausing" })[status] ?? status;

export const tagsOf = ({ expanded_config }: Instance) => [
  ...new Set(expanded_config["user.tags"]?.split(/[\s,]+/).filter(Boolean)),
];

type Addresses = (instance: Instance) => string[];

const isAddress = (term: string) => /^(\d{1,3}\.[\d.]*|[\da-f]{1,4}:[\da-f:]*)$/i.test(term);
export const seeksAddress = (text: string) => text.split(/\s+/).some((term) => isAddress(term.replace(/^-/, "")));

const fields: Record<string, (instance: Instance) => string> = {
  name: (one) => one.name,
  status: (one) => `${one.status} ${statusWord(one.status)}`,
  tag: (one) => tagsOf(one).join(" "),
  type: (one) => kinds[one.type],
  project: (one) => one.project,
  member: (one) => (one.location === "none" ? "" : one.location),
  profile: (one) => one.profiles.join(" "),
  image: (one) => one.config["image.description"] ?? "",
  description: (one) => one.description,
};
const searched = ["name", "status", "type", "member", "image", "description", "tag"];

const holds = (text: string | undefined, part: string) => text?.toLowerCase().includes(part.toLowerCase()) ?? false;

function test(term: string, addresses: Addresses): (instance: Instance) => boolean {
  if (term.length > 1 && term.startsWith("-")) {
    const wanted = test(term.slice(1), addresses);
    return (one) => !wanted(one);
  }
  const [, name = "", sign, value = ""] = /^([^:=]+)([:=])(.*)$/.exec(term) ?? [];
  const field = Object.hasOwn(fields, name) ? fields[name] : undefined;
  if (field) return (one) => holds(field(one), value);
  if (sign === "=") return (one) => one.expanded_config[name] === value;
  const atAddress = (one: Instance) =>
    isAddress(term) && addresses(one).some((each) => each.startsWith(term.toLowerCase()));
  return (one) => atAddress(one) || searched.some((each) => holds(fields[each]?.(one), term));
}

/** All words must fit: `web`, `status:running`, `user.team=blue`, `10.0.0.`, and with a dash before it what must not. */
export function instanceFilter(text: string, addresses: Addresses = () => []): (instance: Instance) => boolean {
  const tests = text
    .split(/\s+/)
    .filter(Boolean)
    .map((term) => test(term, addresses));
  return (one) => tests.every((fits) => fits(one));
}
