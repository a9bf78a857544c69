import { type Signal, signal } from "@preact/signals";

// What the user has typed and not applied. It outlives other pages and a reload of this browser tab.

const drafts = new Map<string, Signal<unknown>>();
/** Those that a reload would lose: they hold a secret, or the storage is full or switched off. */
const unstored = new Set<string>();

const mentionsSecret = /password|secret|token|private key|_key"/i;

function storedDraft(key: string): unknown {
  try {
    return JSON.parse(sessionStorage.getItem(key) ?? "null") ?? undefined;
  } catch {
    return undefined;
  }
}

function storeDraft(key: string, text: string | undefined): void {
  unstored.delete(key);
  try {
    sessionStorage.removeItem(key);
    if (text && mentionsSecret.test(text)) unstored.add(key);
    else if (text) sessionStorage.setItem(key, text);
  } catch {
    if (text) unstored.add(key);
  }
}

export function draftOf<T>(name: string, empty: T): Signal<T> {
  const key = `troupe.draft ${name}`;
  const known = drafts.get(key);
  if (known) return known as Signal<T>;
  const draft = signal((storedDraft(key) ?? empty) as T);
  draft.subscribe((value) =>
    storeDraft(key, JSON.stringify(value) === JSON.stringify(empty) ? undefined : JSON.stringify(value)),
  );
  drafts.set(key, draft);
  return draft;
}

export function forgetDrafts(): void {
  for (const key of Object.keys(sessionStorage)) sessionStorage.removeItem(key);
  unstored.clear();
}

addEventListener("beforeunload", (event) => unstored.size > 0 && event.preventDefault());
