import { signal } from "@preact/signals";
import type { ServerEvent } from "../api/types";
import { socketUrl, withQuery } from "../api/urls";
import { loadSession, mayInProject, mayOnServer, session } from "./session";

type Frame =
  ServerEvent | { type: "bookmark" | "error"; cursor?: string } | { type: "gap"; from: number; cursor: string };

export interface Listener {
  event?(event: ServerEvent): void;
  /** The server is there again. `whole`: the events of meanwhile follow, and none is missing. */
  back?(whole: boolean): void;
}

/** "blind": the caller may follow no events. */
export const link = signal<"connecting" | "live" | "blind" | "lost">("connecting");

/** The server answers requests, but no websocket opens: a proxy does not pass them on. */
export const socketsRefused = signal(false);

const subjectsMax = 64;
const pauses = [100, 200, 400, 800, 1500]; // milliseconds before each new try; the last one is repeated
const attemptTimeout = 10_000; // milliseconds; grows with each timeout, so that a slow link still connects
const refusalsMax = 3; // of a cursor, by a server that answers otherwise

const listeners = new Set<Listener>();
let socket: WebSocket | undefined;
let timer: number | undefined;
let round = 0; // a try that a newer one has overtaken gives up
let failures = 0;
let refusals = 0;
let timeouts = 0;
let cursor: string | undefined;
let subscribed: string | undefined;

export function listen(listener: Listener): () => void {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

/** Resolves at once if the page hears what happens, else when it does again. */
export function connected(): Promise<void> {
  return link.peek() === "live" || link.peek() === "blind" ? Promise.resolve() : reconnected();
}

function reconnected(): Promise<void> {
  return new Promise((resolve) => {
    const stop = listen({
      back() {
        stop();
        resolve();
      },
    });
  });
}

/** For who has had no answer: resolves when the server has answered anew. */
export function answersAgain(): Promise<void> {
  const back = reconnected();
  if (link.peek() !== "lost") lose();
  return back;
}

/** The parameters that choose all events which the caller may follow; nothing if there are none. */
function scope(): string | undefined {
  if (session.peek()?.rights === "all") return "all-projects=true";
  const subjects = (session.peek()?.projects ?? []).filter(({ name }) => mayInProject("can_view_events", name));
  const all = [...(mayOnServer("can_view_privileged_events") ? ["_"] : []), ...subjects.map(({ name }) => name)];
  const filter = all.slice(0, subjectsMax).map((name) => `${name.replaceAll(".", "%2E")}.>`);
  return filter.length > 0 ? `filter=${encodeURIComponent(filter.join(","))}` : undefined;
}

/** Whether the events of that project reach the page. */
export function follows(project: string): boolean {
  return session.value?.rights === "all" || mayInProject("can_view_events", project);
}

function arrive(state: "live" | "blind", whole: boolean): void {
  clearTimeout(timer);
  failures = refusals = timeouts = 0;
  socketsRefused.value = false;
  link.value = state;
  for (const listener of [...listeners]) listener.back?.(whole);
}

function hear(frame: Frame): void {
  if (frame.type === "gap") {
    // All that the log keeps would follow. The pages read what they show instead.
    cursor = undefined;
    void connect();
    return;
  }
  cursor = frame.cursor ?? cursor;
  if (!("metadata" in frame)) return;
  for (const listener of [...listeners]) listener.event?.(frame);
}

function open(wanted: string): void {
  const whole = cursor !== undefined && wanted === subscribed;
  subscribed = wanted;
  const url = withQuery(`/1.0/events?${wanted}`, {
    type: "lifecycle,operation,security",
    cursors: 1,
    changes: 1,
    since: cursor,
  });
  const mine = new WebSocket(socketUrl(url));
  let opened = false;
  mine.onopen = () => {
    opened = true;
    arrive("live", whole);
  };
  mine.onmessage = (message) => hear(JSON.parse(message.data));
  mine.onclose = () => {
    // A browser is not told why it was refused. A cursor is, if the log was put back to an older state.
    if (!opened && ++refusals >= refusalsMax) cursor = undefined;
    socketsRefused.value = refusals > refusalsMax;
    lose();
  };
  socket = mine;
}

function hangUp(): void {
  clearTimeout(timer);
  round++;
  if (!socket) return;
  socket.onopen = socket.onmessage = socket.onclose = null;
  socket.close();
  socket = undefined;
}

function lose(): void {
  hangUp();
  link.value = "lost";
  timer = setTimeout(connect, pauses[Math.min(failures++, pauses.length - 1)]);
}

/** A connection that died without a reset neither answers nor fails. */
function timeOut(): void {
  timeouts++;
  lose();
}

/** Asks who we are, since rights may have changed, and follows the events from the last one that was heard. */
export async function connect(): Promise<void> {
  hangUp();
  const mine = round;
  timer = setTimeout(timeOut, attemptTimeout * (timeouts + 1));
  const known = await loadSession().catch(() => undefined);
  if (mine !== round) return;
  if (known === false) return hangUp();
  if (known === undefined) {
    socketsRefused.value = false;
    return lose();
  }
  const wanted = scope();
  if (wanted) open(wanted);
  else arrive("blind", false);
}

/** After projects or rights have changed. */
export async function renewSession(): Promise<void> {
  const rights = () => JSON.stringify([scope(), session.peek()?.identity?.effective_permissions]);
  const before = rights();
  const known = await loadSession().catch(() => false);
  if (known && rights() !== before && link.peek() !== "lost") await connect();
}

/** Has all pages read again, for a caller who hears no events of what he has changed. */
export function readAgain(): void {
  for (const listener of [...listeners]) listener.back?.(true);
}
