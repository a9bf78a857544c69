import { path, socketUrl } from "../api/urls";

export interface Secrets {
  fds: Record<string, string>;
}

/** One of an operation's websockets. */
export function streamOf(operation: string, { fds }: Secrets, name: "0" | "control"): WebSocket {
  const socket = new WebSocket(socketUrl(path`/1.0/operations/${operation}/websocket?secret=${fds[name] ?? ""}`));
  socket.binaryType = "arraybuffer";
  return socket;
}

export type ScreenState = "connecting" | "open" | "ended";
