import { Keyboard, Maximize } from "lucide-preact";
import type { ComponentChildren, RefObject } from "preact";
import { useRef } from "preact/hooks";
import type { ScreenState } from "../../screens/streams";
import { type Action, ActionButton, Menu } from "../../widgets/actions";
import { Spinner } from "../../widgets/basics";

interface Props {
  title: string;
  state: ScreenState;
  /** Why it has ended, and what begins it again. */
  ended: string;
  again: Action;
  /** What the browser keeps for itself, or a telephone does not have. */
  keys: Action[];
  /** Gets the element that the terminal or the display draws in. */
  surface: RefObject<HTMLDivElement | null>;
  children: ComponentChildren;
}

export const notLoaded = "This part of the page could not be loaded. If the server was updated, reload the page.";

/** In full screen a browser that can hands over keys such as Alt-Tab, too. */
async function toggleFullScreen(frame: HTMLElement | null): Promise<void> {
  if (document.fullscreenElement) return document.exitFullscreen();
  await frame?.requestFullscreen();
  await (navigator as { keyboard?: { lock(): Promise<void> } }).keyboard?.lock().catch(() => undefined);
  frame?.querySelector<HTMLElement>(".surface :is(textarea, canvas)")?.focus();
}

export function ScreenFrame({ title, state, ended, again, keys, surface, children }: Props) {
  const frame = useRef<HTMLDivElement>(null);
  // The guest gets all other keys, Tab among them.
  const leave = (event: KeyboardEvent) => {
    if (event.key !== "Escape" || !event.shiftKey) return;
    event.stopPropagation();
    frame.current?.querySelector("button")?.focus();
  };
  return (
    <div class="screen" ref={frame} onKeyDownCapture={leave}>
      <div class="screen-bar">
        <span class="screen-title">{title}</span>
        <span class="faint minor">Shift-Esc releases the keyboard</span>
        <Menu
          label="Keys"
          face={
            <>
              <Keyboard /> Keys
            </>
          }
          actions={keys}
        />
        {children}
        {document.fullscreenEnabled && (
          <ActionButton action={{ label: "Full screen", icon: Maximize, run: () => toggleFullScreen(frame.current) }} />
        )}
      </div>
      <div class="surface" ref={surface} />
      {state !== "open" && (
        <div class="cover" role="status">
          {state === "ended" ? (
            ended
          ) : (
            <>
              <Spinner /> Connecting
            </>
          )}
          {state === "ended" && <ActionButton action={{ ...again, primary: true }} />}
        </div>
      )}
    </div>
  );
}
