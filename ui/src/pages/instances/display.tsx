import { useSignal } from "@preact/signals";
import { Keyboard } from "lucide-preact";
import { useEffect, useRef } from "preact/hooks";
import type { Instance } from "../../api/types";
import { keyOf } from "../../live/instance_set";
import { link } from "../../live/stream";
import type { Display, Key } from "../../screens/display";
import { ActionButton, Menu, Popup } from "../../widgets/actions";
import { Spinner } from "../../widgets/basics";
import { TextField } from "../../widgets/fields";
import { ScreenFrame } from "./screen_frame";

const control: Key = [0xffe3, "ControlLeft"];
const alt: Key = [0xffe9, "AltLeft"];
const functionKey = (number: number): Key => [0xffbd + number, `F${number}`];

const combinations: Record<string, Key[]> = {
  "Ctrl-Alt-Delete": [control, alt, [0xffff, "Delete"]],
  ...Object.fromEntries([1, 2, 3, 7].map((number) => [`Ctrl-Alt-F${number}`, [control, alt, functionKey(number)]])),
  "Alt-Tab": [alt, [0xff09, "Tab"]],
  "Alt-F4": [alt, functionKey(4)],
  Super: [[0xffeb, "MetaLeft"]],
  Escape: [[0xff1b, "Escape"]],
  Enter: [[0xff0d, "Enter"]],
};

/** The display takes all keys, Tab among them. */
function leaveByShiftEscape(event: KeyboardEvent): void {
  if (event.key !== "Escape" || !event.shiftKey) return;
  event.stopPropagation();
  document.querySelector<HTMLElement>(".screen-bar button")?.focus();
}

function TextSender({ display }: { display?: Display }) {
  const text = useSignal("");
  const send = (close: () => void) => {
    close();
    void display?.type(text.value);
    text.value = "";
  };
  return (
    <Popup label="Type text" face="Type text">
      {(close) => (
        <div class="stack">
          <TextField label="Text to type" of={text} rows={3} help="It is typed as on a US keyboard." />
          <ActionButton action={{ label: "Type it", primary: true, run: () => send(close) }} />
        </div>
      )}
    </Popup>
  );
}

export function DisplayTab({ instance }: { instance: Instance }) {
  const [display, round, problem] = [useSignal<Display | undefined>(undefined), useSignal(0), useSignal("")];
  const surface = useRef<HTMLDivElement>(null);
  useEffect(() => {
    let wanted = true;
    const show = ({ Display }: typeof import("../../screens/display")) => {
      if (wanted && surface.current) display.value = new Display(instance, surface.current);
    };
    import("../../screens/display").then(show, () => {
      problem.value = "The display could not be loaded. If the server was updated, load the page again.";
    });
    surface.current?.addEventListener("keydown", leaveByShiftEscape, true);
    return () => {
      wanted = false;
      display.peek()?.end("");
    };
  }, [keyOf(instance), instance.last_used_at, round.value, link.value === "live"]);

  const state = display.value?.state.value ?? "connecting";
  const ended = (
    <>
      {display.value?.reason.value || "The screen was closed."}
      <ActionButton action={{ label: "Connect again", primary: true, run: () => round.value++ }} />
    </>
  );
  const tools = (
    <>
      <span class="faint minor">Shift-Esc leaves the screen</span>
      <Menu
        label="Keys"
        face={
          <>
            <Keyboard /> Keys
          </>
        }
        actions={Object.entries(combinations).map(([label, keys]) => ({
          label,
          run: () => display.value?.press(keys),
        }))}
      />
      <TextSender display={display.value} />
    </>
  );
  const cover =
    problem.value ||
    (state === "ended"
      ? ended
      : state === "connecting" && (
          <>
            <Spinner /> Connecting
          </>
        ));
  return <ScreenFrame title={instance.name} tools={tools} cover={cover} surface={surface} />;
}
