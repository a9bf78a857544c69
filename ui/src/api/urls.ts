type Parameters = Record<string, string | number | boolean | undefined>;

/** path`/1.0/instances/${name}`: each name stays one part of the path, whatever it holds. */
export function path(texts: TemplateStringsArray, ...names: string[]): string {
  return String.raw({ raw: texts }, ...names.map(encodeURIComponent));
}

/** Fills the placeholders of "/1.0/networks/{name}". Without the last name, it gives the collection's URL. */
export function urlFor(pattern: string, names: string[]): string {
  const texts = pattern.split(/\/\{[^}]*\}/).slice(0, names.length + 1);
  return texts
    .map((text, at) => (at < names.length ? `${text}/${encodeURIComponent(names[at] ?? "")}` : text))
    .join("");
}

/** Adds the parameters that have a value. */
export function withQuery(url: string, parameters: Parameters): string {
  const pairs = Object.entries(parameters)
    .filter(([, value]) => value !== undefined && value !== "" && value !== false)
    .map(([name, value]) => `${name}=${encodeURIComponent(String(value))}`);
  return pairs.length === 0 ? url : url + (url.includes("?") ? "&" : "?") + pairs.join("&");
}

export function inProject(url: string, project: string | undefined): string {
  return withQuery(url, { project: project === "default" ? undefined : project });
}

export function decoded(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

/** "/1.0/instances/c1?project=p" is ["1.0", "instances", "c1"] in project p. */
export function partsOf(url: string): { parts: string[]; query: URLSearchParams } {
  const mark = url.includes("?") ? url.indexOf("?") : url.length;
  return {
    parts: url.slice(0, mark).split("/").filter(Boolean).map(decoded),
    query: new URLSearchParams(url.slice(mark)),
  };
}

export function socketUrl(url: string): string {
  return location.origin.replace(/^http/, "ws") + url;
}
