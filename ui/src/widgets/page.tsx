import type { ComponentChildren } from "preact";
import { useEffect, useLayoutEffect, useRef } from "preact/hooks";
import { partsOf } from "../api/urls";
import { listen } from "../live/stream";
import { type Action, Actions, type Offered, present } from "./actions";
import { go, href, place, scope } from "./router";

/** What the page that is shown offers; the search finds these, too. */
export const pageActions: { current: Action[] } = { current: [] };

interface Props {
  title: string;
  /** The list that it belongs to: its address, and its title. */
  within?: [string | string[], string];
  beside?: ComponentChildren;
  actions?: Offered[];
  buttons?: number;
  children: ComponentChildren;
}

let visited = false;

export function Page({ title, within, beside, actions = [], buttons, children }: Props) {
  const heading = useRef<HTMLHeadingElement>(null);
  pageActions.current = present(actions);
  useLayoutEffect(() => {
    document.title = `${title} · Troupe`;
    // A screen reader learns of the new page, and the Tab key goes on from its top.
    if (visited && !document.querySelector("dialog[open]")) heading.current?.focus({ preventScroll: true });
    visited = true;
  }, [title]);
  return (
    <>
      <div class="page-head">
        <div class="page-title">
          {within && (
            <a class="within" href={href([within[0]].flat())}>
              {within[1]}
            </a>
          )}
          <h1 ref={heading} tabIndex={-1}>
            {title}
          </h1>
          {beside}
        </div>
        <Actions of={actions} buttons={buttons} />
      </div>
      {children}
    </>
  );
}

export type Tab = [title: string, content: () => ComponentChildren] | false;

const slug = (title: string) => title.toLowerCase().replaceAll(" ", "-");

/** The part of the address after `at` says which is shown. */
export function Tabs({ at, of, keep }: { at: string[]; of: Tab[]; keep?: Record<string, string | undefined> }) {
  const tabs = of.filter((each) => each !== false);
  const [title, content] = tabs.find(([each]) => slug(each) === place.value.parts[at.length]) ?? tabs[0] ?? [];
  return (
    <>
      <nav class="tabs" aria-label="Tabs of this page">
        {tabs.map(([each], number) => (
          <a
            key={each}
            href={href(number === 0 ? at : [...at, slug(each)], scope.value, keep)}
            aria-current={each === title ? "page" : undefined}
          >
            {each}
          </a>
        ))}
      </nav>
      <div key={title} class="stack">
        {content?.()}
      </div>
    </>
  );
}

/** Follows a renamed resource. `at`: the part of the address that is its name. `within`: the URL of its collection. */
export function useFollowRename(kind: string, name: string, project: string | undefined, at = 1, within = ""): void {
  useEffect(
    () =>
      listen({
        event(event) {
          if (event.type !== "lifecycle" || event.metadata.action !== `${kind}-renamed`) return;
          if (event.metadata.context?.old_name !== name || (project && event.project !== project)) return;
          if (!event.metadata.source.startsWith(`${within}/`)) return;
          const parts = place.peek().parts.with(at, partsOf(event.metadata.source).parts.at(-1) ?? name);
          go(`/ui/${parts.map(encodeURIComponent).join("/")}${location.search}`, "replace");
        },
      }),
    [name, project],
  );
}
