import { signal } from "@preact/signals";
import { useLayoutEffect, useMemo } from "preact/hooks";
import { type ApiError, asApiError, send } from "../api/http";
import type { ServerEvent } from "../api/types";
import { pause } from "./clock";
import { connected, listen } from "./stream";

export type Concerns = (event: ServerEvent) => boolean;

const restMilliseconds = 150; // between two readings, however many events come
const retryPauses = [500, 2000, 8000]; // milliseconds, after a reading that found the server busy
const changesNothing = /-(retrieved|exec|console|hit)$/;

export const isChange = (action: string) => !changesNothing.test(action);

/** Events whose action begins with one of these: "profile", "instance-snapshot". */
export function about(...beginnings: string[]): Concerns {
  return ({ type, metadata }) =>
    type === "lifecycle" && isChange(metadata.action) && beginnings.some((each) => metadata.action.startsWith(each));
}

/** For what moves with every event, such as the position of a sink. */
export const anyEvent: Concerns = () => true;

/** What changes who uses a profile, a network, a pool or a volume. */
export const usage = ["created", "deleted", "updated", "renamed", "restored"].map((verb) => `instance-${verb}`);

/** Something of the server that is read again whenever an event says that it may have changed. */
export class Query<T> {
  private readonly answer = signal<{ data?: T; etag?: string; error?: ApiError }>({});
  private reading = false;
  private outdated = false;
  private failures = 0;
  private stop?: () => void;

  constructor(
    private readonly read: () => Promise<{ metadata: T; etag?: string }>,
    private readonly concerns: Concerns,
  ) {}

  get data(): T | undefined {
    return this.answer.value.data;
  }
  get etag(): string {
    return this.answer.value.etag ?? "";
  }
  get error(): ApiError | undefined {
    return this.answer.value.error;
  }

  /** Returns what ends it. */
  begin(): () => void {
    const stop = listen({
      event: (event) => this.concerns(event) && this.renew(),
      back: () => this.renew(),
    });
    this.stop = stop;
    this.renew();
    return () => {
      stop();
      this.stop = undefined;
    };
  }

  renew(): void {
    this.outdated = true;
    if (!this.reading) void this.keepReading();
  }

  private async keepReading(): Promise<void> {
    this.reading = true;
    while (this.outdated && this.stop) {
      await connected(); // what changes after the reading must be heard
      this.outdated = false;
      await this.readOnce();
      if (this.outdated) await pause(restMilliseconds);
    }
    this.reading = false;
  }

  private async readOnce(): Promise<void> {
    try {
      const { metadata, etag } = await this.read();
      this.answer.value = { data: metadata, etag };
      this.failures = 0;
    } catch (problem) {
      const error = asApiError(problem);
      const later = retryPauses[this.failures++];
      if (error.unreachable && later) setTimeout(() => this.renew(), later);
      // What was read last stays while the server is away.
      if (!error.unreachable || this.answer.peek().data === undefined) this.answer.value = { error };
    }
  }
}

export function queryOf<T>(url: string, concerns: Concerns): Query<T> {
  return new Query(() => send<T>({ method: "GET", url }), concerns);
}

/** A query that lives as long as the component and the key. Without a key nothing is read. */
export function useQuery<T>(key: string | undefined, make: (key: string) => Query<T>): Query<T> {
  const query = useMemo(() => make(key ?? ""), [key]);
  // A plain effect would delay the request until after the next paint.
  useLayoutEffect(() => (key === undefined ? undefined : query.begin()), [query]);
  return query;
}

export function useLive<T>(url: string | undefined, concerns: Concerns): Query<T> {
  return useQuery(url, (key) => queryOf<T>(key, concerns));
}
