import { useSignal } from "@preact/signals";
import { Ellipsis, type LucideIcon } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { useId, useLayoutEffect, useRef } from "preact/hooks";

export interface Action {
  label: string;
  icon?: LucideIcon;
  /** What a visitor of the page wants most. */
  primary?: boolean;
  danger?: boolean;
  run(): void;
}

/** `may && { … }`: what the caller may not do is left out. */
export type Offered = Action | false | undefined;
export const present = (actions: Offered[]) => actions.filter((each): each is Action => Boolean(each));

export function ActionButton({ action }: { action: Action }) {
  const { label, icon: Icon, primary, danger, run } = action;
  return (
    <button type="button" class={primary ? "primary" : danger ? "warn" : undefined} onClick={run}>
      {Icon && <Icon />}
      {label}
    </button>
  );
}

function place(panel: HTMLElement, opener: HTMLElement): void {
  const [at, margin] = [opener.getBoundingClientRect(), 8];
  const below = at.bottom + 4 + panel.offsetHeight <= innerHeight;
  panel.style.top = `${Math.max(below ? at.bottom + 4 : at.top - 4 - panel.offsetHeight, margin)}px`;
  panel.style.left = `${Math.max(at.right - panel.offsetWidth, margin)}px`;
}

function moveFocus(event: KeyboardEvent & { currentTarget: HTMLElement }): void {
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (!step) return;
  event.preventDefault();
  const all = [...event.currentTarget.querySelectorAll<HTMLElement>("button, input")];
  all.at((all.indexOf(document.activeElement as HTMLElement) + step) % all.length)?.focus();
}

/** A button that opens a panel. The panel's content is made only then: a long list has such a button in each row. */
export function Popup(props: {
  label: string;
  face?: ComponentChildren;
  children: (close: () => void) => ComponentChildren;
}) {
  const id = useId();
  const open = useSignal(false);
  const [opener, panel] = [useRef<HTMLButtonElement>(null), useRef<HTMLDivElement>(null)];
  useLayoutEffect(() => {
    if (!open.value || !panel.current || !opener.current) return;
    place(panel.current, opener.current);
    panel.current.querySelector<HTMLElement>("button, input")?.focus({ preventScroll: true });
  }, [open.value]);
  return (
    <>
      <button
        type="button"
        ref={opener}
        class={props.face ? undefined : "icon"}
        aria-label={props.face ? undefined : props.label}
        popovertarget={id}
      >
        {props.face ?? <Ellipsis />}
      </button>
      {/* biome-ignore lint/a11y/useSemanticElements: a fieldset cannot be laid out as a panel */}
      <div
        id={id}
        ref={panel}
        popover="auto"
        role="group"
        aria-label={props.label}
        class={open.value ? "popup open" : "popup"}
        onKeyDown={moveFocus}
        onToggle={(event) => {
          open.value = event.newState === "open";
        }}
      >
        {open.value && props.children(() => panel.current?.hidePopover())}
      </div>
    </>
  );
}

export function Menu({ label, face, actions }: { label: string; face?: ComponentChildren; actions: Action[] }) {
  if (actions.length === 0) return null;
  const closing = (action: Action, close: () => void) => ({
    ...action,
    primary: false,
    run() {
      close();
      action.run();
    },
  });
  return (
    <Popup label={label} face={face}>
      {(close) => actions.map((each) => <ActionButton key={each.label} action={closing(each, close)} />)}
    </Popup>
  );
}

/** The first as buttons, the others in a menu. */
export function Actions({ of, buttons = 3 }: { of: Offered[]; buttons?: number }) {
  const all = present(of);
  return (
    <div class="actions">
      {all.slice(0, buttons).map((each) => (
        <ActionButton key={each.label} action={each} />
      ))}
      <Menu label="More actions" actions={all.slice(buttons)} />
    </div>
  );
}
