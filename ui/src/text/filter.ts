import type { Instance } from "../api/types";

const kinds = { container: "container", "virtual-machine": "virtual-machine vm" };

const fields: Record<string, (instance: Instance) => string> = {
  name: (one) => one.name,
  status: (one) => one.status,
  type: (one) => kinds[one.type],
  project: (one) => one.project,
  member: (one) => (one.location === "none" ? "" : one.location),
  profile: (one) => one.profiles.join(" "),
  image: (one) => one.config["image.description"] ?? "",
  description: (one) => one.description,
};
const searched = ["name", "status", "type", "member", "image", "description"];

const holds = (text: string | undefined, part: string) => text?.toLowerCase().includes(part.toLowerCase()) ?? false;

function test(term: string): (instance: Instance) => boolean {
  if (term.length > 1 && term.startsWith("-")) {
    const wanted = test(term.slice(1));
    return (one) => !wanted(one);
  }
  const [, name = "", sign, value = ""] = /^([^:=]+)([:=])(.*)$/.exec(term) ?? [];
  const field = Object.hasOwn(fields, name) ? fields[name] : undefined;
  if (field) return (one) => holds(field(one), value);
  if (sign === "=") return (one) => one.expanded_config[name] === value;
  return (one) => searched.some((each) => holds(fields[each]?.(one), term));
}

/** All words must fit: `web`, `status:running`, `user.team=blue`, and with a dash before it what must not. */
export function instanceFilter(text: string): (instance: Instance) => boolean {
  const tests = text.split(/\s+/).filter(Boolean).map(test);
  return (one) => tests.every((fits) => fits(one));
}
