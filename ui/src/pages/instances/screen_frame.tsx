import { Maximize } from "lucide-preact";
import type { ComponentChildren, RefObject } from "preact";
import { useRef } from "preact/hooks";
import { ActionButton } from "../../widgets/actions";

interface Props {
  title: string;
  tools: ComponentChildren;
  /** Shown over the screen while there is no connection. */
  cover?: ComponentChildren;
  /** Gets the element that the terminal or the display draws in. */
  surface: RefObject<HTMLDivElement>;
}

/** In full screen a browser that can hands over keys such as Alt-Tab, too. */
async function toggleFullScreen(frame: HTMLElement | null): Promise<void> {
  if (document.fullscreenElement) return document.exitFullscreen();
  await frame?.requestFullscreen();
  await (navigator as { keyboard?: { lock(): Promise<void> } }).keyboard?.lock().catch(() => undefined);
  frame?.querySelector<HTMLElement>(".surface :is(textarea, canvas)")?.focus();
}

export function ScreenFrame({ title, tools, cover, surface }: Props) {
  const frame = useRef<HTMLDivElement>(null);
  return (
    <div class="screen" ref={frame}>
      <div class="screen-bar">
        <span class="screen-title">{title}</span>
        {tools}
        {document.fullscreenEnabled && (
          <ActionButton action={{ label: "Full screen", icon: Maximize, run: () => toggleFullScreen(frame.current) }} />
        )}
      </div>
      <div class="surface" ref={surface} />
      {cover && (
        <div class="cover" role="status">
          {cover}
        </div>
      )}
    </div>
  );
}
