import type { Instance, Lifecycle } from "../api/types";
import { partsOf } from "../api/urls";

export interface InstanceSource {
  all(): Promise<Instance[]>;
  /** Nothing: it is not there, or not for us. */
  one(project: string, name: string): Promise<Instance | undefined>;
}

export const keyOf = ({ project, name }: { project: string; name: string }) => `${project}/${name}`;

const singlesMax = 40; // with more, one list costs less
const rereads = /^instance-(?!snapshot|backup|file|log|console|exec|metadata|agent)/;

/**
 * The instances of a list, kept as the events say. An event costs one reading of one instance, and what it tells
 * (gone, another state) is shown before that. An answer is dropped if an event about its instance came meanwhile.
 */
export class InstanceSet {
  readonly instances = new Map<string, Instance>();
  private doubtful = new Set<string>();
  private allDoubtful = false;
  private reading = false;

  constructor(
    private readonly source: InstanceSource,
    private readonly changed: () => void,
    private readonly failed: (problem: unknown) => void,
  ) {}

  renew(): void {
    this.allDoubtful = true;
    void this.keepReading();
  }

  hear({ project = "default", metadata: { action, source, context = {} } }: Lifecycle): void {
    if (!rereads.test(action)) return;
    const key = keyOf({ project, name: partsOf(source).parts[2] ?? "" });
    const known = this.instances.get(key);
    if (action === "instance-deleted") this.instances.delete(key);
    if (action === "instance-state-changed" && known && context.to)
      this.instances.set(key, { ...known, status: context.to });
    if (this.instances.get(key) !== known) this.changed();
    this.doubtful.add(key);
    if (context.old_name) this.doubtful.add(keyOf({ project, name: context.old_name }));
    void this.keepReading();
  }

  private async keepReading(): Promise<void> {
    if (this.reading) return;
    this.reading = true;
    try {
      while (this.allDoubtful || this.doubtful.size > 0) {
        const keys = [...this.doubtful];
        const all = this.allDoubtful || keys.length > singlesMax;
        this.doubtful = new Set();
        this.allDoubtful = false;
        await (all ? this.readAll() : this.readSome(keys));
        this.changed();
      }
    } catch (problem) {
      this.allDoubtful = true;
      this.failed(problem);
    }
    this.reading = false;
  }

  private async readAll(): Promise<void> {
    const found = new Map((await this.source.all()).map((each) => [keyOf(each), each]));
    for (const key of new Set([...this.instances.keys(), ...found.keys()])) this.take(key, found.get(key));
  }

  private async readSome(keys: string[]): Promise<void> {
    const read = (key: string) => this.source.one(key.slice(0, key.indexOf("/")), key.slice(key.indexOf("/") + 1));
    const found = await Promise.all(keys.map(read));
    for (const [at, key] of keys.entries()) this.take(key, found[at]);
  }

  private take(key: string, found: Instance | undefined): void {
    if (this.doubtful.has(key)) return;
    if (found) this.instances.set(key, found);
    else this.instances.delete(key);
  }
}
