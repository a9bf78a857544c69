import { useSignal } from "@preact/signals";
import { useEffect, useRef } from "preact/hooks";
import { persistently } from "../../api/http";
import type { Instance } from "../../api/types";
import { keyOf } from "../../live/instance_set";
import { link } from "../../live/stream";
import type { TextScreen } from "../../screens/terminal";
import { bound, CheckField } from "../../widgets/fields";
import { saved } from "../../widgets/saved";
import { notLoaded, ScreenFrame } from "./screen_frame";

// A shell goes on while other pages are shown. A console has one seat, which is given up with its tab.
const shells = new Map<string, TextScreen>();

const speaks = saved<string>("terminal.screen-reader", "");

const keys: Record<string, string> = {
  "Ctrl-C": "\x03",
  "Ctrl-D": "\x04",
  "Ctrl-N": "\x0e",
  "Ctrl-T": "\x14",
  "Ctrl-W": "\x17",
  "Ctrl-Z": "\x1a",
  Escape: "\x1b",
  Tab: "\t",
  "Arrow up": "\x1b[A",
};

export function TextTab({ instance, kind }: { instance: Instance; kind: "shell" | "console" }) {
  const [screen, round, problem] = [useSignal<TextScreen | undefined>(undefined), useSignal(0), useSignal("")];
  const surface = useRef<HTMLDivElement>(null);
  const key = keyOf(instance);
  useEffect(() => {
    let undo: (() => void) | undefined | false;
    const show = ({ TextScreen }: typeof import("../../screens/terminal")) => {
      if (undo === false || !surface.current) return;
      const kept = kind === "shell" ? shells.get(key) : undefined;
      if (kept?.state.peek() === "ended") kept.close();
      const mine = kept && kept.state.peek() !== "ended" ? kept : new TextScreen(instance, kind);
      if (kind === "shell") shells.set(key, mine);
      const hide = mine.showIn(surface.current);
      screen.value = mine;
      undo = () => {
        hide();
        if (kind === "console") mine.close();
      };
    };
    persistently(() => import("../../screens/terminal")).then(show, () => {
      problem.value = notLoaded;
    });
    return () => {
      if (undo) undo();
      undo = false;
    };
  }, [key, round.value, kind === "console" && link.value === "live"]);
  useEffect(() => screen.value?.speak(speaks.value !== ""), [screen.value, speaks.value]);

  const speaking = bound(speaks.value !== "", (on) => {
    speaks.value = on ? "on" : "";
  });
  return (
    <ScreenFrame
      title={screen.value?.title.value || instance.name}
      state={problem.value ? "ended" : (screen.value?.state.value ?? "connecting")}
      ended={
        problem.value ||
        screen.value?.reason.value ||
        (kind === "shell" ? "The shell has ended." : "The console was closed.")
      }
      again={{ label: kind === "shell" ? "New shell" : "Reconnect", run: () => round.value++ }}
      keys={Object.entries(keys).map(([label, text]) => ({ label, run: () => screen.value?.type(text) }))}
      surface={surface}
    >
      <span class="minor">
        <CheckField label="Screen reader" of={speaking} />
      </span>
    </ScreenFrame>
  );
}
