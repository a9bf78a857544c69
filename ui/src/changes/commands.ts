import type { Call } from "../api/http";

type Word = string | false | undefined;

/** One word for a POSIX shell, whatever it holds. */
export function quoted(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;
}

/** Words that are false or undefined are left out. */
export function line(project: string | undefined, ...words: Word[]): string {
  const all = [...words, ...(project && project !== "default" ? ["--project", project] : [])];
  return all
    .filter((word) => typeof word === "string")
    .map(quoted)
    .join(" ");
}

export const pairs = (config: Record<string, string>) =>
  Object.entries(config).map(([key, value]) => `${key}=${value}`);
export const repeated = (flag: string, values: string[]) => values.flatMap((value) => [flag, value]);

/** For what has no command of its own. */
export function queryLine({ method, url, body }: Call): string {
  const data = body === undefined ? [] : ["--data", JSON.stringify(body)];
  return line(undefined, "lxc", "query", "--wait", "-X", method, ...data, url);
}

export function busLine(project: string | undefined, path: string, parameters?: unknown): string {
  const json = parameters !== undefined && JSON.stringify(parameters);
  return line(project, "troupe", "bus", "call", path, json, "--wait");
}
