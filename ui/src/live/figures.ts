import { signal } from "@preact/signals";
import { useEffect } from "preact/hooks";
import type { InstanceState } from "../api/types";
import { socketUrl } from "../api/urls";
import { keyOf } from "./instance_set";
import { answersAgain, listen } from "./stream";

// What is measured, not recorded: the server sends it for what the page shows, and for nothing else.

export interface Measure {
  time: number;
  state: InstanceState;
}
interface Named {
  project: string;
  name: string;
}
interface Wish {
  instances?: Named[];
  metrics?: { project?: string };
}
type Frame =
  | { type: "states"; time: number; states: (Named & { state: InstanceState })[] }
  | { type: "metrics"; time: number; text: string }
  | { type: "error"; error: string }
  | { type: "beat" };

const instancesMax = 200;
const measuresKept = 150; // five minutes
const silenceMilliseconds = 25_000; // the server says something every ten seconds

/** By project and name, the oldest first. */
export const measures = signal<ReadonlyMap<string, Measure[]>>(new Map());

const wishes = new Map<Wish, ((frame: Frame) => void) | undefined>();
let socket: WebSocket | undefined;
let watchdog: number | undefined;

function tellWishes(): void {
  const all = document.hidden ? [] : [...wishes.keys()];
  const instances = all.flatMap((each) => each.instances ?? []).slice(0, instancesMax);
  if (socket?.readyState === WebSocket.OPEN) socket.send(JSON.stringify(Object.assign({}, ...all, { instances })));
}

function hear(frame: Frame): void {
  for (const listener of wishes.values()) listener?.(frame);
  if (frame.type !== "states") return;
  const before = measures.peek();
  const withNew = (key: string, state: InstanceState): [string, Measure[]] => {
    // An answer to a new wish comes at once, too soon for a rate.
    const kept = (before.get(key) ?? []).filter(({ time }) => frame.time - time > 900);
    return [key, [...kept.slice(-measuresKept), { time: frame.time, state }]];
  };
  measures.value = new Map(frame.states.map((each) => withNew(keyOf(each), each.state)));
}

function close(): void {
  clearTimeout(watchdog);
  if (!socket) return;
  socket.onmessage = socket.onclose = null;
  socket.close();
  socket = undefined;
}

/** The way to the server is the same for events, whose socket may be silent for good reasons. */
function doubt(): void {
  close();
  void answersAgain();
}

function expectMore(): void {
  clearTimeout(watchdog);
  watchdog = setTimeout(doubt, silenceMilliseconds);
}

function open(): void {
  close();
  const mine = new WebSocket(socketUrl("/1.0/figures"));
  mine.onopen = () => {
    mine.onclose = doubt;
    expectMore();
    tellWishes();
  };
  mine.onmessage = (message) => {
    expectMore();
    hear(JSON.parse(message.data));
  };
  socket = mine;
}

export function followFigures(): void {
  listen({ back: open });
  document.addEventListener("visibilitychange", tellWishes);
}

export function useFigures(wish: Wish, listener?: (frame: Frame) => void): void {
  const key = JSON.stringify(wish);
  useEffect(() => {
    const mine: Wish = JSON.parse(key);
    wishes.set(mine, listener);
    const soon = setTimeout(tellWishes, 50); // not for each row that is scrolled past
    return () => {
      clearTimeout(soon);
      wishes.delete(mine);
      setTimeout(() => wishes.size === 0 && tellWishes());
    };
  }, [key]);
}

/** How fast a counter grew between each two measures, a second. A counter begins anew with its instance. */
export function rates<T extends { time: number }>(all: T[], counter: (one: T) => number): [number, number][] {
  return all.slice(1).map((one, at) => {
    const before = all[at] ?? one;
    return [one.time, (Math.max(counter(one) - counter(before), 0) * 1000) / (one.time - before.time || 1)];
  });
}
