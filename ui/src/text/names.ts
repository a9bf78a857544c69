import { capital } from "./units";

/** "listen_address" is "Listen address". */
export const fieldLabel = (name: string) => capital(name.replace(/[_-]/g, " "));

export const plural = (noun: string) => `${noun.replace(/(?<=[^aeiou])y$/, "ie").replace(/(?<=s|x|ch|sh)$/, "e")}s`;

/** A name for an instance that is made of `word`: debian-1, or the next one that is free. */
export function freeInstanceName(word: string, taken: (name: string) => boolean): string {
  const plain =
    word
      .toLowerCase()
      .split("/")[0]
      ?.replace(/[^a-z0-9]+/g, "-") ?? "";
  const stem =
    plain
      .replace(/^[^a-z]+/, "")
      .slice(0, 40)
      .replace(/(-\d*)+$/, "") || "instance";
  let number = 1;
  while (taken(`${stem}-${number}`)) number++;
  return `${stem}-${number}`;
}

/** The public keys in a pasted text, each on one line again. Throws if it holds something else. */
export function sshKeys(text: string): string[] {
  if (text.includes("PRIVATE KEY"))
    throw new Error("This is a private key. Paste the public one, from the file that ends in .pub.");
  const keys = text
    .trim()
    .split(/\s+(?=(?:ssh|ecdsa|sk)-[\w@.-]+\s+AAAA|gh:)/)
    .filter(Boolean);
  const whole = keys.map((key) =>
    key.replace(/(?<=[A-Za-z0-9+/]{20})\r?\n(?=[A-Za-z0-9+/=]+(\s|$))/g, "").replace(/\s+/g, " "),
  );
  if (whole.some((key) => !/^((ssh|ecdsa|sk)-[\w@.-]+ AAAA\S+( .*)?|gh:[\w-]+)$/.test(key)))
    throw new Error("An SSH key starts like ssh-ed25519 AAAA…; gh:NAME takes the keys of a GitHub user.");
  return whole;
}
