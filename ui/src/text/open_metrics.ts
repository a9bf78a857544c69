export interface Sample {
  name: string;
  labels: Record<string, string>;
  value: number;
}

const line = /^(\w+)(?:\{(.*)\})? (\S+)$/;
const label = /(\w+)="((?:[^"\\]|\\.)*)"/g;

const unescaped = (text: string) => text.replace(/\\(.)/g, (_, letter) => (letter === "n" ? "\n" : letter));

/** The samples of these families. The labels of the others, which are most of the text, are not read. */
export function samplesOf(text: string, families: Set<string>): Sample[] {
  return text.split("\n").flatMap((each) => {
    const [, name = "", labels = "", value] = line.exec(each) ?? [];
    if (!families.has(name)) return [];
    const pairs = [...labels.matchAll(label)].map(([, key = "", quoted = ""]) => [key, unescaped(quoted)]);
    return [{ name, labels: Object.fromEntries(pairs), value: Number(value) }];
  });
}
