import { parse, stringify } from "yaml";

/** Text of several lines is written as a block, unless the block would lose a blank of it. */
export function toYaml(thing: unknown): string {
  const withBlocks = stringify(thing, { lineWidth: 0 });
  const isTrue = JSON.stringify(parse(withBlocks)) === JSON.stringify(thing);
  return isTrue
    ? withBlocks
    : stringify(thing, {
        lineWidth: 0,
        blockQuote: false,
        doubleQuotedAsJSON: true,
        defaultStringType: "QUOTE_DOUBLE",
      });
}

const isMap = (value: unknown): value is Record<string, unknown> =>
  typeof value === "object" && value !== null && !Array.isArray(value);

function shaped(value: unknown, model: unknown, name: string): unknown {
  const nothing = value === undefined || value === "" || value === "null" || value === "~";
  if (typeof model === "boolean") {
    if (nothing || /^(false|no|off)$/i.test(String(value))) return false;
    if (/^(true|yes|on)$/i.test(String(value))) return true;
    throw new Error(`"${name}" must be true or false`);
  }
  if (typeof model !== "object") {
    if (typeof value === "object") throw new Error(`"${name}" must be text`);
    return value ?? "";
  }
  const list = Array.isArray(model);
  if (nothing) return list ? [] : {};
  if (list ? Array.isArray(value) : isMap(value)) return value;
  throw new Error(`"${name}" must be a ${list ? "list" : "map"}`);
}

/**
 * Reads what somebody has typed into the shape of `model`. Values stay text as they are written, so that
 * `limits.cpu: 2` needs no quotes and `0755` keeps its zero. Fields that the model lacks are passed over: `lxc … show`
 * prints such. Throws an error that says what is wrong.
 */
export function fromYaml<T extends object>(text: string, model: T): T {
  const found = parse(text, { schema: "failsafe" });
  if (!isMap(found)) throw new Error("The text must be a map, such as config: {}");
  return Object.fromEntries(Object.entries(model).map(([name, like]) => [name, shaped(found[name], like, name)])) as T;
}
