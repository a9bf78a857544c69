import { useSignal } from "@preact/signals";
import { useEffect, useRef } from "preact/hooks";
import { persistently } from "../../api/http";
import type { Instance } from "../../api/types";
import { keyOf } from "../../live/instance_set";
import { link } from "../../live/stream";
import type { Display, Key } from "../../screens/display";
import { ActionButton, Popup } from "../../widgets/actions";
import { Notice } from "../../widgets/basics";
import { TextField } from "../../widgets/fields";
import { notLoaded, ScreenFrame } from "./screen_frame";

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

function TextSender({ display }: { display?: Display }) {
  const text = useSignal("");
  const untypable = [...new Set(text.value.match(/[^\t\n\r -~]/gu))].join(" ");
  const send = (close: () => void) => {
    close();
    void display?.type(text.value);
    text.value = "";
  };
  return (
    <Popup label="Type text" face="Type text">
      {(close) => (
        <div class="stack">
          <TextField label="Text to type" of={text} rows={3} help="The text is sent as keystrokes of a US keyboard." />
          {untypable ? (
            <Notice tone="bad">A US keyboard has no keys for: {untypable}</Notice>
          ) : (
            <ActionButton action={{ label: "Send", primary: true, run: () => send(close) }} />
          )}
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
    persistently(() => import("../../screens/display")).then(show, () => {
      problem.value = notLoaded;
    });
    return () => {
      wanted = false;
      display.peek()?.end("");
    };
  }, [keyOf(instance), instance.last_used_at, round.value, link.value === "live"]);

  return (
    <ScreenFrame
      title={instance.name}
      state={problem.value ? "ended" : (display.value?.state.value ?? "connecting")}
      ended={problem.value || display.value?.reason.value || "The screen was closed."}
      again={{ label: "Reconnect", run: () => round.value++ }}
      keys={Object.entries(combinations).map(([label, keys]) => ({ label, run: () => display.value?.press(keys) }))}
      surface={surface}
    >
      <TextSender display={display.value} />
    </ScreenFrame>
  );
}
