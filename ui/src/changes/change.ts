import type { Call } from "../api/http";
import type { Difference } from "./differences";

/** One request that changes something, with all that is shown of it beforehand. */
export interface Change extends Call {
  title: string;
  project?: string;
  differences?: Difference[];
  /** What the user gains and loses. With it, the server's steps are folded away. */
  outcome?: string;
  /** The URL of a file on the server that is uploaded in place of `file`. */
  fileAt?: string;
  /** Runs just before the request, which is not sent if it throws. */
  precondition?: () => Promise<void>;
  /** What it does, where the server cannot plan it: uploads, and what depends on the change before. */
  unplanned?: string;
  /** The route that plans it, if that is not its own with `plan=true`. It answers with sentences. */
  plannedAt?: string;
  /** What is planned in place of `body`, which names something that the change before makes. */
  plannedBody?: unknown;
  /** Command lines that do the same. */
  commands: string[];
  /** The same on the message bus, where `troupe bus call` can. */
  bus?: string;
}

/** Changes of one thing, one after the other: stop, then delete. */
export type Job = Change[];
