import { signal } from "@preact/signals";
import { FitAddon } from "@xterm/addon-fit";
import { Terminal } from "@xterm/xterm";
import { asApiError, get, request, send } from "../api/http";
import type { Operation } from "../api/types";
import { instanceThing, type Named, urlOf } from "../changes/things";
import { isOver, operationUrl } from "../live/operations";
import { shellCommand } from "../live/shells";
import { answersAgain } from "../live/stream";
import { type ScreenState, type Secrets, streamOf } from "./streams";
import { withStyleSheets } from "./strict_styles";

const takenOver = 1001; // the close code when another client attaches
const reattachesMax = 3; // in a row, without anything said in between

/** A shell in an instance, or its text console. It goes on while other pages are shown. */
export class TextScreen {
  readonly element = document.createElement("div");
  readonly state = signal<ScreenState>("connecting");
  readonly title = signal("");
  readonly reason = signal("");
  readonly operation = signal("");
  private readonly fitter = new FitAddon();
  private readonly terminal = new Terminal({
    fontFamily: getComputedStyle(document.body).getPropertyValue("--code"),
    fontSize: 14,
    lineHeight: 1.15,
    scrollback: 10_000,
    theme: { background: "#14131b", foreground: "#e9e7f2" },
  });
  private dropStyles?: () => void;
  private data?: WebSocket;
  private control?: WebSocket;
  private reattaches = 0;
  private readonly unsent: Uint8Array<ArrayBuffer>[] = [];
  private isShowingLog = false;

  /** `resumed`: the operation of a shell that runs already. */
  constructor(
    private readonly instance: Named & { type: string },
    private readonly kind: "shell" | "console",
    resumed = "",
  ) {
    this.operation.value = resumed;
    this.terminal.loadAddon(this.fitter);
    this.terminal.onData((text) => {
      const answersLog = this.isShowingLog && text.startsWith("\x1b");
      if (!answersLog) this.type(text);
    });
    this.terminal.onBinary((bytes) => this.put(Uint8Array.from(bytes, (each) => each.charCodeAt(0))));
    this.terminal.onResize(() => this.tellSize());
    this.terminal.onTitleChange((title) => {
      this.title.value = title.slice(0, 200);
    });
    this.terminal.attachCustomKeyEventHandler((event) => this.isForGuest(event));
  }

  /** Returns what takes it off the page again. */
  showIn(parent: HTMLElement): () => void {
    parent.append(this.element);
    const first = !this.terminal.element;
    if (first) this.dropStyles = withStyleSheets(() => this.terminal.open(this.element));
    const watcher = new ResizeObserver(() => this.fitter.fit());
    watcher.observe(parent);
    this.fitter.fit();
    this.terminal.focus();
    if (first) this.begin().catch((problem) => this.end(asApiError(problem).message));
    return () => {
      watcher.disconnect();
      this.element.remove();
    };
  }

  type(text: string): void {
    this.put(new TextEncoder().encode(text));
    this.terminal.focus();
  }

  speak(on: boolean): void {
    this.terminal.options.screenReaderMode = on;
  }

  /** Leaves a container's shell running. */
  close(): void {
    this.end("");
    this.terminal.dispose();
    this.dropStyles?.();
  }

  hangUpOnShell(): void {
    if (this.control?.readyState === WebSocket.OPEN)
      this.control.send(JSON.stringify({ command: "signal", signal: 1 }));
  }

  /** Ctrl-C copies where there is a selection, and Ctrl-Shift-C always. Ctrl-V is left to the browser, which pastes. */
  private isForGuest(event: KeyboardEvent): boolean {
    if (event.code === "KeyV" && event.ctrlKey && !event.altKey) return false;
    const copies = event.code === "KeyC" && event.ctrlKey && (event.shiftKey || this.terminal.hasSelection());
    if (event.type !== "keydown" || !copies) return true;
    event.preventDefault();
    void navigator.clipboard.writeText(this.terminal.getSelection()).then(() => this.terminal.clearSelection());
    return false;
  }

  /** Input waits for the connection. If its beginning were dropped, the guest would run the rest as a command. */
  private put(bytes: Uint8Array<ArrayBuffer>): void {
    if (this.data?.readyState === WebSocket.OPEN) this.data.send(bytes);
    else if (this.state.peek() !== "ended") this.unsent.push(bytes);
  }

  private get size() {
    return { width: this.terminal.cols, height: this.terminal.rows };
  }

  private tellSize(): void {
    const args = { width: String(this.size.width), height: String(this.size.height) };
    if (this.control?.readyState === WebSocket.OPEN)
      this.control.send(JSON.stringify({ command: "window-resize", args }));
  }

  private async begin(): Promise<void> {
    if (this.operation.peek()) {
      this.terminal.writeln("\x1b[2m[Attached to the running shell]\x1b[0m");
      return this.attach();
    }
    // Only a command in a container can be attached to, and only one that was attached to outlives its client.
    const outlives = this.kind === "shell" && this.instance.type === "container";
    const command = {
      command: shellCommand,
      interactive: true,
      "wait-for-websocket": !outlives,
      environment: { TERM: "xterm-256color" },
    };
    if (this.kind === "console") await this.showLog();
    const [below, body] = this.kind === "shell" ? ["/exec", command] : ["/console", { type: "console" }];
    const url = urlOf(instanceThing(this.instance), below);
    const { metadata } = await send<Operation>({ method: "POST", url, body: { ...body, ...this.size } });
    this.operation.value = metadata.id;
    if (outlives) return this.attach();
    if (this.kind === "shell") addEventListener("beforeunload", this.askFirst);
    this.connect(metadata.metadata as unknown as Secrets);
  }

  private readonly askFirst = (event: Event) => event.preventDefault();

  private async attach(): Promise<void> {
    const url = operationUrl(this.operation.peek(), "/attach");
    this.connect((await send<Secrets>({ method: "POST", url, body: this.size })).metadata);
  }

  /** What the console said before. Questions to the terminal that are in there are old, and get no answers. */
  private async showLog(): Promise<void> {
    const answer = await request({ method: "GET", url: urlOf(instanceThing(this.instance), "/console") });
    const bytes = new Uint8Array(await answer.arrayBuffer());
    this.isShowingLog = true;
    await new Promise<void>((written) => this.terminal.write(bytes, written));
    this.isShowingLog = false;
  }

  private connect(secrets: Secrets): void {
    const operation = this.operation.peek();
    if (this.state.peek() === "ended") return;
    this.control = streamOf(operation, secrets, "control");
    this.data = streamOf(operation, secrets, "0");
    this.control.onopen = () => this.tellSize();
    this.data.onopen = () => {
      this.state.value = "open";
      for (const bytes of this.unsent.splice(0)) this.put(bytes);
    };
    this.data.onmessage = ({ data }) => {
      this.reattaches = 0;
      if (typeof data !== "string") this.terminal.write(new Uint8Array(data));
      else if (data === "" && this.kind === "shell") this.awaitCommand(operation);
    };
    this.data.onclose = ({ code }) =>
      this.goOn(operation, code).catch((problem) => this.end(asApiError(problem).message));
  }

  /** An empty text ends the output. The command may still run, and hanging up before the server does would kill it. */
  private awaitCommand(operation: string): void {
    if (this.data) this.data.onclose = ({ code }) => (code === takenOver ? this.goOn(operation, code) : this.end(""));
  }

  /** A command outlives the daemon, and the page attaches to it again. */
  private async goOn(operation: string, code: number): Promise<void> {
    if (code === takenOver) return this.end(`The ${this.kind} is in use in another window or client.`);
    if (this.kind === "console")
      return this.end((await get<Operation>(operationUrl(operation, "/wait?timeout=2"))).err);
    if (++this.reattaches > reattachesMax) return this.end("");
    this.hangUp();
    this.state.value = "connecting";
    const read = () => get<Operation>(operationUrl(operation));
    const now = await read().catch((problem) =>
      asApiError(problem).unreachable ? answersAgain().then(read) : Promise.reject(problem),
    );
    if (isOver(now)) return this.end("");
    await this.attach();
  }

  private hangUp(): void {
    if (this.data) this.data.onclose = this.data.onmessage = null;
    this.data?.close();
    this.control?.close();
  }

  private end(reason: string): void {
    removeEventListener("beforeunload", this.askFirst);
    this.hangUp();
    this.reason.value = reason;
    this.state.value = "ended";
  }
}
