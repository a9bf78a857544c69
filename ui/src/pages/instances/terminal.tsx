import { useSignal } from "@preact/signals";
import { useEffect, useRef } from "preact/hooks";
import { get, persistently } from "../../api/http";
import type { Instance, Operation } from "../../api/types";
import { keyOf } from "../../live/instance_set";
import { isOver, operationUrl } from "../../live/operations";
import { openShells } from "../../live/shells";
import { link } from "../../live/stream";
import type { TextScreen } from "../../screens/terminal";
import { Menu, present } from "../../widgets/actions";
import { draftOf } from "../../widgets/draft";
import { bound, CheckField } from "../../widgets/fields";
import { href, parameter, setParameter } from "../../widgets/router";
import { saved } from "../../widgets/saved";
import { isMachine } from "./facts";
import { notLoaded, ScreenFrame } from "./screen_frame";

// A shell goes on while other pages are shown. A console takes one client, and is given up with its tab.
const screens = new Set<TextScreen>();

/** The shell that this browser tab has shown last, by instance. */
const lastShell = (instance: Instance) => draftOf(`shell ${keyOf(instance)}`, "");

const shellsOf = ({ name, project }: Instance) =>
  openShells().filter((one) => one.name === name && one.project === project);

/** The screen that is attached to this operation. Those that have ended are disposed of. */
function attachedScreen(operation: string): TextScreen | undefined {
  for (const one of screens) {
    if (one.state.peek() !== "ended") continue;
    one.close();
    screens.delete(one);
  }
  return [...screens].find((one) => operation && one.operation.peek() === operation);
}

function ShellTools({
  instance,
  screen,
  show,
}: {
  instance: Instance;
  screen?: TextScreen;
  show: (id: string) => void;
}) {
  const [all, id] = [shellsOf(instance), screen?.operation.value ?? ""];
  const inWindow = () => {
    screen?.close();
    open(
      href(["instances", instance.name, "terminal"], instance.project, { shell: id, alone: "1" }),
      "_blank",
      "popup,width=960,height=600",
    );
  };
  const actions = [
    { label: "New shell", run: () => show("") },
    ...all.map((one, at) => one.id !== id && { label: `Switch to shell ${at + 1}`, run: () => show(one.id) }),
    !isMachine(instance) && { label: "Open in its own window", run: inWindow },
    { label: "End this shell", danger: true, run: () => screen?.hangUpOnShell() },
  ];
  return <Menu label="Shells" face={`Shells${all.length > 1 ? ` (${all.length})` : ""}`} actions={present(actions)} />;
}

const speaks = saved<string>("terminal.screen-reader", "");

const keys: Record<string, string> = {
  "Ctrl-C": "\x03",
  "Ctrl-D": "\x04",
  "Ctrl-N": "\x0e",
  "Ctrl-T": "\x14",
  "Ctrl-V": "\x16",
  "Ctrl-W": "\x17",
  "Ctrl-Z": "\x1a",
  Escape: "\x1b",
  Tab: "\t",
  "Arrow up": "\x1b[A",
};

export function TextTab({ instance, kind }: { instance: Instance; kind: "shell" | "console" }) {
  const [screen, round, problem] = [useSignal<TextScreen | undefined>(undefined), useSignal(0), useSignal("")];
  const surface = useRef<HTMLDivElement>(null);
  const [key, last, asked] = [keyOf(instance), lastShell(instance), parameter("shell")];
  const showShell = (id: string) => {
    last.value = id;
    round.value++;
  };
  useEffect(() => {
    if (kind !== "shell" || !asked) return;
    showShell(asked);
    setParameter("shell", "");
  }, [asked]);
  const current = screen.value?.operation.value;
  useEffect(() => {
    if (kind === "shell" && current) last.value = current;
  }, [current]);
  useEffect(() => {
    let undo: (() => void) | undefined | false;
    const show = ([{ TextScreen }, resumable]: [typeof import("../../screens/terminal"), boolean]) => {
      if (undo === false || !surface.current) return;
      const id = kind === "shell" ? last.peek() : "";
      const mine = attachedScreen(id) ?? new TextScreen(instance, kind, resumable ? id : "");
      if (kind === "shell") screens.add(mine);
      const hide = mine.showIn(surface.current);
      screen.value = mine;
      undo = () => {
        hide();
        if (kind === "console") mine.close();
      };
    };
    const isAlive = async (id: string) =>
      kind === "shell" &&
      !isMachine(instance) &&
      id !== "" &&
      get<Operation>(operationUrl(id)).then(
        (one) => !isOver(one),
        () => false,
      );
    Promise.all([persistently(() => import("../../screens/terminal")), isAlive(last.peek())]).then(show, () => {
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
      again={{
        label:
          kind === "console"
            ? "Reconnect"
            : shellsOf(instance).some(({ id }) => id === current)
              ? "Attach here"
              : "New shell",
        run: () => round.value++,
      }}
      keys={Object.entries(keys).map(([label, text]) => ({ label, run: () => screen.value?.type(text) }))}
      surface={surface}
    >
      {kind === "shell" && <ShellTools instance={instance} screen={screen.value} show={showShell} />}
      <span class="minor">
        <CheckField label="Screen reader" of={speaking} />
      </span>
    </ScreenFrame>
  );
}
