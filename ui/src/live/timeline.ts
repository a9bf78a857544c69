import { signal } from "@preact/signals";
import { useEffect, useMemo } from "preact/hooks";
import { type ApiError, asApiError, get } from "../api/http";
import type { ServerEvent } from "../api/types";
import { withQuery } from "../api/urls";
import { connected, listen } from "./stream";

export interface Choice {
  /** The parameters of GET /1.0/events/history that choose the events. */
  parameters: Record<string, string | boolean | undefined>;
  /** The same choice, of events as they come. */
  fits(event: ServerEvent): boolean;
}

interface Stretch {
  events: ServerEvent[]; // the newest first
  hasOlder: boolean;
  hasNewer: boolean; // it ends in the past, and does not take events as they come
}

const pageSize = 200;
const eventsMax = 5000;

export const numberOf = (event: ServerEvent) => Number(event.cursor.slice(event.cursor.lastIndexOf(":") + 1));

function merged(...parts: ServerEvent[][]): ServerEvent[] {
  const once = new Map(parts.flat().map((each) => [numberOf(each), each]));
  return [...once].sort(([a], [b]) => b - a).map(([, each]) => each);
}

/** A stretch of the event log without holes, which grows at both ends. */
export class Timeline {
  private readonly answer = signal<{ data?: Stretch; error?: ApiError }>({});
  private heard: ServerEvent[] = []; // since the last reading began, or since they were last shown
  private round = 0;

  constructor(
    private readonly choice: Choice,
    private readonly until: string | undefined,
  ) {}

  get data(): Stretch | undefined {
    return this.answer.value.data;
  }
  get error(): ApiError | undefined {
    return this.answer.value.error;
  }

  begin(): () => void {
    void this.readAnew();
    return listen({
      event: (event) => this.choice.fits(event) && this.hear(event),
      back: (whole) => (!whole || !this.answer.peek().data) && this.readAnew(),
    });
  }

  older(): Promise<void> {
    const oldest = this.data?.events.at(-1);
    return this.read({ before: oldest && numberOf(oldest) }, (page, had) => ({
      hasNewer: had?.hasNewer ?? false,
      events: merged(had?.events ?? [], page),
      hasOlder: page.length === pageSize,
    }));
  }

  newer(): Promise<void> {
    const newest = this.data?.events[0];
    this.heard = [];
    return this.read({ after: newest ? numberOf(newest) : 0 }, (page, had) => ({
      hasOlder: had?.hasOlder ?? false,
      events: merged(had?.events ?? [], page),
      hasNewer: page.length === pageSize,
    }));
  }

  private readAnew(): Promise<void> {
    this.round++;
    this.heard = [];
    this.answer.value = {};
    return this.read({ until: this.until }, (page) => ({
      events: merged(page),
      hasOlder: page.length === pageSize,
      hasNewer: this.until !== undefined,
    }));
  }

  private async read(place: object, join: (page: ServerEvent[], had?: Stretch) => Stretch): Promise<void> {
    const mine = this.round;
    await connected();
    try {
      const url = withQuery("/1.0/events/history", { ...this.choice.parameters, ...place, limit: pageSize });
      const page = await get<ServerEvent[]>(url);
      if (mine !== this.round) return;
      this.answer.value = { data: join(page, this.answer.peek().data) };
      this.showHeard();
    } catch (problem) {
      if (mine === this.round) this.answer.value = { ...this.answer.peek(), error: asApiError(problem) };
    }
  }

  private hear(event: ServerEvent): void {
    if (this.heard.push(event) === 1) setTimeout(() => this.showHeard()); // many that come at once are sorted in once
  }

  private showHeard(): void {
    const had = this.answer.peek().data;
    if (!had || had.hasNewer || this.heard.length === 0) return;
    const all = merged(had.events, this.heard);
    const most = Math.max(eventsMax, had.events.length);
    this.heard = [];
    this.answer.value = { data: { ...had, events: all.slice(0, most), hasOlder: had.hasOlder || all.length > most } };
  }
}

export function useTimeline(choice: Choice, until?: string): Timeline {
  const timeline = useMemo(() => new Timeline(choice, until), [JSON.stringify(choice.parameters), until]);
  useEffect(() => timeline.begin(), [timeline]);
  return timeline;
}
