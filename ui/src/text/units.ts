const sizeUnits = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];

export function size(bytes: number): string {
  const power = Math.min(Math.max(Math.floor(Math.log2(bytes || 1) / 10), 0), sizeUnits.length - 1);
  const value = bytes / 1024 ** power;
  return `${value.toFixed(power === 0 || value >= 100 ? 0 : 1)} ${sizeUnits[power]}`;
}

export const sizeRate = (bytes: number) => `${size(bytes)}/s`;
export const percent = (share: number) => `${(share * 100).toFixed(share < 0.1 ? 1 : 0)}%`;
export const count = (number: number, noun: string) =>
  `${number.toLocaleString("en")} ${noun}${number === 1 ? "" : "s"}`;
export const capital = (text: string) => text.charAt(0).toUpperCase() + text.slice(1);

export function duration(milliseconds: number): string {
  if (milliseconds < 1000) return `${Math.max(Math.round(milliseconds), 0)} ms`;
  const seconds = milliseconds / 1000;
  if (seconds < 60) return `${seconds.toFixed(seconds < 10 ? 1 : 0)} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min ${Math.floor(seconds % 60)} s`;
  return `${Math.floor(seconds / 3600)} h ${Math.floor((seconds % 3600) / 60)} min`;
}

/** The API writes "never" as the year 1, and some of its records as 1970. */
export function moment(time: string | undefined): number | undefined {
  const at = Date.parse(time ?? "");
  return at > 0 ? at : undefined;
}

const spans = [
  ["year", 31_536_000],
  ["month", 2_592_000],
  ["day", 86_400],
  ["hour", 3600],
  ["minute", 60],
] as const;

/** Creating a formatter of Intl takes up to tens of milliseconds, which the start of the page should not wait for. */
export function lazy<T>(make: () => T): () => T {
  let made: T | undefined;
  return () => (made ??= make());
}

const relative = lazy(() => new Intl.RelativeTimeFormat("en"));

export function ago(at: number, now: number): string {
  const seconds = (at - now) / 1000;
  const span = spans.find(([, length]) => Math.abs(seconds) >= length);
  return span ? relative().format(Math.round(seconds / span[1]), span[0]) : "just now";
}

/** The bytes of a size as the server reads it: "512MiB", "2GB", "4096". */
export function bytesOf(text: string | undefined): number | undefined {
  const [, digits, letter = "", binary] = /^(\d+)(?:([kMGTP])(i)?B|B)?$/i.exec(text ?? "") ?? [];
  return digits ? Number(digits) * (binary ? 1024 : 1000) ** " KMGTP".indexOf(letter.toUpperCase() || " ") : undefined;
}

/** A stored size for reading: a plain number of bytes gets a unit. */
export const sizeText = (text = "") => (/^\d+$/.test(text) ? size(Number(text)) : text);

/** What people type for a size, as the server reads it: "2 gb", "2G" and "2" are 2GB, 2GiB and 2GiB. Seven digits are bytes. */
export function typedSize(text: string): string {
  if (/^\s*\d{7,}\s*$/.test(text)) return text.trim();
  const found = /^\s*(\d+(?:[.,]\d{1,2})?)\s*(?:([kmgt])(i?b)?)?\s*$/i.exec(text);
  if (!found) return text.trim();
  const [, digits = "", letter = "g", ending = "ib"] = found;
  const binary = ending.length === 2;
  let power = "kmgt".indexOf(letter.toLowerCase());
  let value = Number(digits.replace(",", "."));
  for (; !Number.isInteger(value) && power > 0; power--) value = Math.round(value * (binary ? 1024 : 1000));
  return Math.round(value) + (binary ? `${"KMGT"[power]}iB` : `${"kMGT"[power]}B`);
}

/** In the order of a file manager: c2 comes before c10. */
export const byText = (a: string, b: string) => collator().compare(a, b);
const collator = lazy(() => new Intl.Collator("en", { numeric: true }));

export function uptime(milliseconds: number): string {
  const span = spans.find(([, length]) => milliseconds >= length * 1000) ?? (["second", 1] as const);
  return count(Math.max(Math.floor(milliseconds / 1000 / span[1]), 0), span[0]);
}
