import { effect, type Signal, signal } from "@preact/signals";

/** A preference that this browser keeps. What is stored in another shape, or cannot be stored, is done without. */
export function saved<T extends string | string[]>(name: string, usual: T): Signal<T> {
  const key = `troupe.${name}`;
  const value = signal(usual);
  try {
    const found = JSON.parse(localStorage.getItem(key) ?? "null");
    if (found?.constructor === usual.constructor) value.value = found;
    effect(() =>
      value.value === usual ? localStorage.removeItem(key) : localStorage.setItem(key, JSON.stringify(value.value)),
    );
  } catch {
    // The browser has storage switched off.
  }
  return value;
}
