import { signal } from "@preact/signals";
import { type Answer, asApiError, request, send, upload } from "../api/http";
import { inTurns } from "../api/turns";
import type { Operation, Plan } from "../api/types";
import { withQuery } from "../api/urls";
import { succeeded } from "../live/operations";
import { answersAgain, follows, readAgain, renewSession } from "../live/stream";
import type { Change, Job } from "./change";

const asking = inTurns(4);
const triesMax = 5;

const refused = (message: string): Plan => ({
  possible: false,
  steps: [],
  restrictions: [{ message }],
  at_restart: [],
});

async function outlineOf(url: string, body: unknown): Promise<Plan> {
  const { metadata } = await send<{ steps: string[]; notes: string[]; problems: string[]; digest: string }>({
    method: "POST",
    url,
    body,
  });
  const restrictions = metadata.problems.map((message) => ({ message }));
  return {
    possible: restrictions.length === 0,
    steps: [],
    restrictions,
    at_restart: [],
    outline: metadata,
    digest: metadata.digest,
  };
}

/** What the server would do. Nothing, where the change says it itself. */
export async function planOf(change: Change, wanted: () => boolean): Promise<Plan | undefined> {
  if (change.unplanned) return undefined;
  const call = { ...change, url: withQuery(change.url, { plan: true }), body: change.plannedBody ?? change.body };
  const plan = async () =>
    change.plannedAt ? outlineOf(change.plannedAt, change.body) : (await send<Plan>(call)).metadata;
  return asking(async () => (wanted() ? plan() : undefined)).catch((problem) => refused(asApiError(problem).message));
}

/** The server refuses these changes if their consequences are no longer those of `plans`. */
export function boundTo(job: Job, plans: (Plan | undefined)[] = []): Job {
  return job.map((change, at) => {
    const plan = plans[at];
    // An earlier change of the job may add harmless consequences to a later one.
    const binds = at === 0 || plan?.consequences?.some(({ loses_data }) => loses_data);
    if (!binds || !plan?.digest || change.plannedBody) return change;
    return { ...change, headers: { ...change.headers, "X-Troupe-If-Plan": plan.digest } };
  });
}

/** A request whose answer was lost is sent again under its key, so that it is done once. */
async function sendOnce(change: Change): Promise<Answer<unknown>> {
  if (change.unplanned || change.plannedAt) return asking(() => send(change));
  const call = { ...change, headers: { ...change.headers, "Idempotency-Key": crypto.randomUUID() } };
  for (let tries = 1; ; tries++) {
    try {
      return await asking(() => send(call));
    } catch (problem) {
      if (!asApiError(problem).unreachable || tries === triesMax) throw problem;
      await answersAgain();
    }
  }
}

export interface Progress {
  state: "running" | "done" | "failed";
  /** Which change of the job it is at. */
  at: number;
  operation?: string;
  upload?: { done: number; total: number; began: number };
  error?: string;
  /** What the last change has answered. */
  answer?: unknown;
}

/** A job on its way. It goes on when its dialog is closed. */
export class Run {
  readonly progress = signal<Progress>({ state: "running", at: 0 });
  readonly stopUpload = new AbortController();
  readonly ended: Promise<Progress>;

  constructor(readonly job: Job) {
    this.ended = this.work();
  }

  private note(news: Partial<Progress>): void {
    this.progress.value = { ...this.progress.peek(), ...news };
  }

  private async work(): Promise<Progress> {
    const warn = (event: Event) => event.preventDefault();
    // The rest of the job is done by this page.
    if (this.job.length > 1 || this.job[0]?.file || this.job[0]?.fileAt) addEventListener("beforeunload", warn);
    try {
      for (const [at, change] of this.job.entries()) {
        this.progress.value = { state: "running", at };
        this.note({ answer: await this.perform(change) });
      }
      this.note({ state: "done" });
    } catch (problem) {
      this.note({ state: "failed", error: asApiError(problem).message });
    }
    removeEventListener("beforeunload", warn);
    if (!this.job.every(({ project }) => follows(project ?? ""))) void renewSession().then(readAgain);
    return this.progress.peek();
  }

  private async perform(change: Change): Promise<unknown> {
    await change.precondition?.();
    const began = Date.now();
    const sent = (done: number, total: number) => this.note({ upload: { done, total, began } });
    const file = change.fileAt ? await (await request({ method: "GET", url: change.fileAt })).blob() : change.file;
    this.stopUpload.signal.throwIfAborted();
    const answer = await (file ? upload({ ...change, file }, sent, this.stopUpload.signal) : sendOnce(change));
    const operation = answer.metadata as Operation;
    if (!answer.running) return answer.metadata;
    if (operation.class === "token") return operation.metadata; // it runs until the token is used
    this.note({ operation: operation.id, upload: undefined });
    return (await succeeded(operation.id, change.project ?? "")).metadata;
  }
}

/** The runs whose dialog was closed. One that fails stays until it is dismissed. */
export const backgroundRuns = signal<Run[]>([]);

export function dismissRun(run: Run): void {
  backgroundRuns.value = backgroundRuns.value.filter((each) => each !== run);
}

export function keepInBackground(run: Run): void {
  if (run.progress.peek().state !== "running") return;
  backgroundRuns.value = [...backgroundRuns.peek(), run];
  void run.ended.then(({ error }) => (!error || run.stopUpload.signal.aborted) && dismissRun(run));
}
