import RFB from "@novnc/novnc";
import { signal } from "@preact/signals";
import { asApiError, send } from "../api/http";
import type { Operation } from "../api/types";
import { instanceThing, type Named, urlOf } from "../changes/things";
import { type ScreenState, type Secrets, streamOf } from "./streams";

/** An X keysym, and the key's place on the keyboard. */
export type Key = [keysym: number, code: string | null];

const shift: Key = [0xffe1, "ShiftLeft"];
const shifted = /[A-Z~!@#$%^&*()_+{}|:"<>?]/; // on the US keyboard, which QEMU takes a keysym to be from
const keyMilliseconds = 15; // a guest's keyboard holds a few keys only

/** The screen of a virtual machine, by VNC. */
export class Display {
  readonly state = signal<ScreenState>("connecting");
  readonly reason = signal("");
  private screen?: RFB;
  private control?: WebSocket;

  constructor(instance: Named, parent: HTMLElement) {
    this.begin(instance, parent).catch((problem) => this.end(asApiError(problem).message));
  }

  private async begin(instance: Named, parent: HTMLElement): Promise<void> {
    const url = urlOf(instanceThing(instance), "/console");
    const { id, metadata } = (await send<Operation>({ method: "POST", url, body: { type: "vnc" } })).metadata;
    if (this.state.peek() === "ended") return;
    this.control = streamOf(id, metadata as unknown as Secrets, "control");
    this.screen = new RFB(parent, streamOf(id, metadata as unknown as Secrets, "0"));
    this.screen.scaleViewport = true;
    this.screen.background = "transparent";
    this.screen.addEventListener("connect", () => {
      this.state.value = "open";
      this.screen?.focus();
    });
    this.screen.addEventListener("disconnect", () => {
      this.screen = undefined;
      this.end("");
    });
  }

  /** Holds them down one after the other, then lets go. */
  press(keys: Key[]): void {
    for (const [keysym, code] of keys) this.screen?.sendKey(keysym, code, true);
    for (const [keysym, code] of keys.toReversed()) this.screen?.sendKey(keysym, code, false);
    this.screen?.focus();
  }

  /** For passwords and long lines: a guest without an agent has no clipboard. */
  async type(text: string): Promise<void> {
    for (const letter of text.replaceAll("\r", "")) {
      const point = letter.codePointAt(0) ?? 0;
      const key: Key = [{ "\n": 0xff0d, "\t": 0xff09 }[letter] ?? (point > 0xff ? 0x1000000 + point : point), null];
      this.press(shifted.test(letter) ? [shift, key] : [key]);
      await new Promise((go) => setTimeout(go, keyMilliseconds));
    }
  }

  end(reason: string): void {
    this.screen?.disconnect();
    this.control?.close();
    this.reason.value = reason;
    this.state.value = "ended";
  }
}
