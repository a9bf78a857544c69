import { signal } from "@preact/signals";

const tickMilliseconds = 2000;
// Browsers let the timers of a hidden page run once a minute.
const asleepMilliseconds = 90_000;

/** For "3 minutes ago". It moves every ten seconds. */
export const now = signal(Date.now());

/** Calls `woke` when the computer has slept or has a network again: its sockets may be dead without a word. */
export function watchClock(woke: () => void): void {
  let last = Date.now();
  const tick = () => {
    const time = Date.now();
    if (Math.abs(time - last) > asleepMilliseconds) woke();
    last = time;
    if (Math.abs(time - now.value) >= 10_000) now.value = time;
  };
  setInterval(tick, tickMilliseconds);
  document.addEventListener("visibilitychange", tick);
  addEventListener("online", woke);
}
