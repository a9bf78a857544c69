import { isScalar, parse, parseDocument, stringify, visit, type YAMLMap } from "yaml";

/** Text of several lines is written as a block, unless the block would lose a blank of it. A key `<<` is quoted. */
export function toYaml(thing: unknown): string {
  const withBlocks = stringify(thing, { lineWidth: 0 });
  const isTrue = !withBlocks.includes("<<:") && JSON.stringify(parse(withBlocks)) === JSON.stringify(thing);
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

/** Makes numbers and booleans of the text at the places where the model has them. */
function retyped(value: unknown, model: unknown): unknown {
  if (Array.isArray(value) && Array.isArray(model)) return value.map((each) => retyped(each, model[0]));
  if (isMap(value) && isMap(model))
    return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, retyped(each, model[key])]));
  const typed = typeof model === "number" || typeof model === "boolean";
  return typed && /^(-?[1-9]\d*|0|true|false)$/.test(String(value)) ? JSON.parse(String(value)) : value;
}

function shaped(value: unknown, model: unknown, name: string): unknown {
  const nothing = value === undefined || value === "" || value === "null" || value === "~";
  if (typeof model === "boolean") {
    if (nothing || /^(false|no|off)$/i.test(String(value))) return false;
    if (/^(true|yes|on)$/i.test(String(value))) return true;
    throw new Error(`"${name}" must be true or false`);
  }
  if (typeof model !== "object") {
    if (typeof value === "object") throw new Error(`"${name}" must be text`);
    return retyped(value ?? "", model);
  }
  if (model === null) return nothing ? null : value;
  const list = Array.isArray(model);
  if (nothing) return list ? [] : {};
  if (list ? Array.isArray(value) : isMap(value)) return retyped(value, model);
  throw new Error(`"${name}" must be a ${list ? "list" : "map"}`);
}

const plainKey = (key: unknown) => (isScalar(key) && key.type === "PLAIN" ? (key.source ?? "") : "");

/** The parser takes a no-break space for a part of the key, and so puts the key at the wrong level without an error. */
function checkIndentation(key: string) {
  if (!/^[\s\u200b]/.test(key)) return;
  const code = key.charCodeAt(0).toString(16).toUpperCase().padStart(4, "0");
  const name = code === "00A0" ? "a no-break space" : "an unusual space";
  throw new Error(`"${key.trim()}" is indented with ${name} (U+${code}): use ordinary spaces`);
}

/** As in LXD, a later merge key of one map overrides an earlier one. The parser lets the first win. */
function reverseMerges(map: YAMLMap) {
  const merges = map.items.filter(({ key }) => plainKey(key) === "<<");
  map.items = map.items.map((pair) => (plainKey(pair.key) === "<<" && merges.pop()) || pair);
}

/** All values are text, and merge keys (`<<: *anchor`) are resolved. */
function parseTyped(text: string): unknown {
  const document = parseDocument(text, { schema: "failsafe", merge: true });
  visit(document, { Map: (_, map) => reverseMerges(map), Pair: (_, { key }) => checkIndentation(plainKey(key)) });
  if (document.errors[0]) throw document.errors[0];
  return document.toJS();
}

const readOnlyField =
  /^(name|type|driver|project|pool|location|locations|managed|status|status_code|used_by|content_type|fingerprint|filename|size|cached|aliases|architecture|update_source|release_types|listen_address|target_\w+|s3_url|identities|identity_provider_groups|secrets|server_name|url|database|message|start_error|conditions|expanded_\w+|\w+_at|access_entitlements|x-.*)$/;

/** Why cloud-init would reject or ignore the value of this key; empty if it would not. */
export function cloudInitProblem(key: string, text: string): string {
  const isConfig = key.endsWith("network-config") || text.startsWith("#cloud-config");
  if (!isConfig)
    return /^(#|content-type:|mime-version:|$)/i.test(text)
      ? ""
      : "cloud-init ignores this text, unless it starts with a line like #cloud-config or #!/bin/sh.";
  const [problem] = parseDocument(text, { uniqueKeys: false }).errors;
  return problem ? `This is not YAML: ${problem.message.split("\n")[0]}` : "";
}

/**
 * Reads what somebody has typed into the shape of `model`. Values stay text as they are written, so that
 * `limits.cpu: 2` needs no quotes and `0755` keeps its zero. Read-only fields are passed over: `lxc … show`
 * prints them. Throws an error that says what is wrong.
 */
export function fromYaml<T extends object>(text: string, model: T): T {
  const found = parseTyped(text);
  if (!isMap(found)) throw new Error("The text must be a map, such as config: {}");
  const stray = Object.keys(found).find((name) => !Object.hasOwn(model, name) && !readOnlyField.test(name));
  if (stray)
    throw new Error(
      `"${stray}" is not a field here. If it is a key, indent it under its map. The fields are ${Object.keys(model).join(", ")}`,
    );
  return Object.fromEntries(Object.entries(model).map(([name, like]) => [name, shaped(found[name], like, name)])) as T;
}
