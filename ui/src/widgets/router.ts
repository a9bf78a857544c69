import { computed, signal } from "@preact/signals";
import { partsOf, withQuery } from "../api/urls";
import { allProjects } from "../live/instances";
import { session } from "../live/session";

const root = "/ui/";

const address = signal(location.pathname + location.search);

/** The parts of the address after /ui/, and its parameters. */
export const place = computed(() => {
  const { parts, query } = partsOf(address.value);
  return { parts: parts.slice(1), query };
});

/** What the address names, which may be all projects. */
export const scope = computed(() => {
  const names = session.value?.projects.map(({ name }) => name) ?? [];
  return place.value.query.get("project") ?? (names.includes("default") ? "default" : (names[0] ?? "default"));
});

/** The project of the pages that show one only. */
export const project = computed(() => (scope.value === allProjects ? "default" : scope.value));

export function href(parts: string[], inProject = scope.value, more: Record<string, string | undefined> = {}): string {
  const url = root + parts.map(encodeURIComponent).join("/");
  return withQuery(url, { project: inProject === "default" ? undefined : inProject, ...more });
}

export function go(url: string, how: "push" | "replace" = "push"): void {
  if (how === "push") history.pushState(null, "", url);
  else history.replaceState(null, "", url);
  address.value = location.pathname + location.search;
  if (how === "push") scrollTo(0, 0);
}

/** Keeps a choice in the address, so that it can be sent to somebody and survives the back button. */
export function setParameter(name: string, value: string): void {
  const query = new URLSearchParams(location.search);
  if (value) query.set(name, value);
  else query.delete(name);
  go(location.pathname + (String(query) ? `?${query}` : ""), "replace");
}

export const parameter = (name: string) => place.value.query.get(name) ?? "";

export function followLinks(): void {
  addEventListener("popstate", () => {
    address.value = location.pathname + location.search;
  });
  document.addEventListener("click", (event) => {
    const url = (event.target as Element).closest("a")?.getAttribute("href");
    if (!url?.startsWith(root) || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
    event.preventDefault();
    go(url);
  });
}
