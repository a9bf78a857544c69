import { signal } from "@preact/signals";
import { X } from "lucide-preact";
import { type ComponentChildren, Fragment, type VNode } from "preact";
import { useId, useLayoutEffect, useRef } from "preact/hooks";

const shown = signal<{ number: number; content: VNode } | undefined>(undefined);
let opened = 0;

export function openDialog(content: VNode): void {
  shown.value = { number: ++opened, content };
}

export function closeDialog(): void {
  shown.value = undefined;
}

export const hasDialog = () => shown.value !== undefined;

export function Dialogs() {
  return shown.value ? <Fragment key={shown.value.number}>{shown.value.content}</Fragment> : null;
}

/** The browser keeps the focus inside, and gives it back afterwards. */
export function Dialog(props: { title: string; kind?: "wide" | "palette"; children: ComponentChildren }) {
  const [id, element] = [useId(), useRef<HTMLDialogElement>(null)];
  useLayoutEffect(() => {
    const dialog = element.current;
    dialog?.showModal();
    dialog?.querySelector<HTMLElement>("input, select, textarea")?.focus();
    return () => dialog?.close();
  }, []);
  return (
    <dialog ref={element} class={props.kind} aria-labelledby={id} onCancel={closeDialog}>
      <header>
        <h2 id={id}>{props.title}</h2>
        <button type="button" class="icon" aria-label="Close" onClick={closeDialog}>
          <X />
        </button>
      </header>
      {props.children}
    </dialog>
  );
}
