import { Check, CircleAlert, CircleDashed } from "lucide-preact";
import type { Job } from "../changes/change";
import type { Run } from "../changes/run";
import { useOperation } from "../live/operations";
import { stepText } from "../text/steps";
import { Notice, Spinner } from "../widgets/basics";
import { type Plans, refusalsOf } from "./plans";
import { Amount, OperationSteps } from "./steps";

export const titleOf = (job: Job) => job.at(-1)?.title ?? "";

/** One job at work, with its steps. */
export function RunView({ run }: { run: Run }) {
  const { state, at, upload, error, operation: id } = run.progress.value;
  const operation = useOperation(id).data;
  return (
    <div class="plan">
      <strong>
        {state === "running" && <Spinner />} {run.job[at]?.title}
        {run.job.length > 1 && (
          <span class="faint">
            {" "}
            ({at + 1} of {run.job.length})
          </span>
        )}
      </strong>
      {upload && state === "running" && (
        <>
          <Amount label="Upload" {...upload} rate={(upload.done * 1000) / (Date.now() - upload.began || 1)} />
          <div class="cancel">
            <button type="button" class="warn" onClick={() => run.stopUpload.abort()}>
              Cancel the upload
            </button>
            <small>The server discards the partial upload.</small>
          </div>
        </>
      )}
      {operation && <OperationSteps operation={operation} />}
      {error && <Notice tone="bad">{error}</Notice>}
      {error && at > 0 && (
        <p>
          Already completed:{" "}
          {run.job
            .slice(0, at)
            .map(({ title }) => title)
            .join("; ")}
          .
        </p>
      )}
    </div>
  );
}

function JobLine({ job, plans, run }: { job: Job; plans?: Plans[number]; run?: Run }) {
  const progress = run?.progress.value;
  const problem = progress ? progress.error : refusalsOf(plans).join("; ");
  const queued = !progress || (progress.state === "running" && !progress.operation && !progress.upload);
  const state = problem ? "failed" : queued ? "planned" : progress.state;
  const steps = job.flatMap(
    (change, at) => change.outcome ?? change.unplanned ?? plans?.[at]?.steps.map(stepText) ?? [],
  );
  const mark = { failed: <CircleAlert />, done: <Check />, running: <Spinner />, planned: <CircleDashed /> }[state];
  return (
    <li class={state}>
      {mark}
      <div>
        {titleOf(job)}
        <small class={problem ? "problem" : undefined}>
          {problem && !progress ? `Skipped: ${problem}` : problem || (state === "done" ? "Done" : steps.join(" · "))}
        </small>
      </div>
    </li>
  );
}

/** Many jobs, a line for each: its plan first, then its result. */
export function JobLines({ jobs, plans, runs }: { jobs: Job[]; plans?: Plans; runs?: (Run | undefined)[] }) {
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: what scrolls must be reached by keyboard
    <ol class="steps jobs" tabIndex={0} aria-label="Each change">
      {jobs.map((job, at) => (
        <JobLine key={at} job={job} plans={plans?.[at]} run={runs?.[at]} />
      ))}
    </ol>
  );
}
