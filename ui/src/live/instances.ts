import { signal } from "@preact/signals";
import { useEffect, useMemo } from "preact/hooks";
import { type ApiError, asApiError, get } from "../api/http";
import type { Instance, ServerEvent } from "../api/types";
import { partsOf, path, withQuery } from "../api/urls";
import { pause } from "./clock";
import { InstanceSet, type InstanceSource, keyOf } from "./instance_set";
import { readPages } from "./pages";
import { about, useLive } from "./query";
import { withRights } from "./session";
import { connected, listen } from "./stream";

/** In place of a project's name. */
export const allProjects = "*";

const changesMany = about("profile-updated", "profile-renamed", "project-renamed", "cluster-", "auth-group-");

const urlOf = (project: string, name: string) =>
  withRights(withQuery(path`/1.0/instances/${name}`, { project }), "instance");

/** Whether the event tells of a change of this instance, or of what is in it. */
export function touches(project: string, name: string): (event: ServerEvent) => boolean {
  return (event) => {
    if (event.type !== "lifecycle" || !about("instance")(event)) return false;
    const { source, context } = event.metadata;
    return context?.old_name === name || (event.project === project && partsOf(source).parts[2] === name);
  };
}

/** One instance, with its ETag. */
export function useInstance(project: string, name: string) {
  return useLive<Instance>(
    name ? urlOf(project, name) : undefined,
    (event) => changesMany(event) || touches(project, name)(event),
  );
}

function sourceOf(project: string): InstanceSource {
  const scope = project === allProjects ? { "all-projects": true } : { project };
  let rested: Promise<unknown> | undefined;
  return {
    async all() {
      await rested;
      await connected();
      const url = withRights(withQuery("/1.0/instances?recursion=1", scope), "instance");
      const all = await readPages<Instance>(get, url, (one) => (project === allProjects ? keyOf(one) : one.name));
      rested = pause(all.length); // a millisecond for each, so that a storm of events leaves time to draw
      return all;
    },
    one: (project, name) =>
      get<Instance>(urlOf(project, name)).catch((problem) =>
        asApiError(problem).status === 404 ? undefined : Promise.reject(problem),
      ),
  };
}

/** The instances of one project, or of all. */
class InstanceList {
  private readonly answer = signal<{ data?: Instance[]; error?: ApiError }>({});
  private readonly set: InstanceSet;
  private frame = 0;
  readonly stop: () => void;

  constructor(readonly project: string) {
    this.set = new InstanceSet(
      sourceOf(project),
      () => this.show(),
      (problem) => this.fail(asApiError(problem)),
    );
    this.stop = listen({ event: (event) => this.hear(event), back: () => this.set.renew() });
    this.set.renew();
  }

  get data(): Instance[] | undefined {
    return this.answer.value.data;
  }
  get error(): ApiError | undefined {
    return this.answer.value.error;
  }

  private hear(event: ServerEvent): void {
    if (changesMany(event)) this.set.renew();
    else if (event.type === "lifecycle" && [allProjects, event.project].includes(this.project)) this.set.hear(event);
  }

  private show(): void {
    cancelAnimationFrame(this.frame);
    // However many events come before the next frame, the list is sorted and drawn once.
    this.frame = requestAnimationFrame(() => {
      this.answer.value = { data: [...this.set.instances.values()] };
    });
  }

  private fail(error: ApiError): void {
    if (!error.unreachable || !this.answer.peek().data) this.answer.value = { error };
  }
}

// The last list goes on following while other pages are shown, so that it is there at once for whoever needs it next.
const lists = new Map<string, { list: InstanceList; users: number }>();

export function useInstances(project: string): InstanceList {
  const entry = useMemo(() => lists.get(project) ?? { list: new InstanceList(project), users: 0 }, [project]);
  lists.set(project, entry);
  useEffect(() => {
    entry.users++;
    for (const [name, other] of lists) {
      if (other.users > 0) continue;
      other.list.stop();
      lists.delete(name);
    }
    return () => entry.users--;
  }, [entry]);
  return entry.list;
}
