import { Check, CircleAlert, CircleDashed, Undo2 } from "lucide-preact";
import type { Operation, Progress, Step } from "../api/types";
import { Run } from "../changes/run";
import { cancelling } from "../changes/server";
import { isOver, useOperation } from "../live/operations";
import { usualProject } from "../live/session";
import { cancelText, stepText } from "../text/steps";
import { duration, moment, size, sizeRate } from "../text/units";
import { Meter, Spinner } from "../widgets/basics";
import { tell } from "../widgets/toasts";

function Mark({ state }: { state: string }) {
  if (state === "running") return <Spinner />;
  if (state === "done") return <Check />;
  if (state === "undone") return <Undo2 />;
  return state === "planned" ? <CircleDashed /> : <CircleAlert />;
}

export function Amount({
  label,
  done = 0,
  total = 0,
  rate = 0,
}: {
  label: string;
  done?: number;
  total?: number;
  rate?: number;
}) {
  const left = rate > 0 && total > done ? `${duration(((total - done) / rate) * 1000)} left` : "";
  const text = [total ? `${size(done)} of ${size(total)}` : size(done), rate > 0 && sizeRate(rate), left]
    .filter(Boolean)
    .join(" · ");
  return total ? <Meter label={label} used={done} total={total} text={text} /> : <small>{text}</small>;
}

function StepLine({ step }: { step: Step }) {
  const [began, ended] = [moment(step.started_at), moment(step.ended_at)];
  return (
    <li class={step.state}>
      <Mark state={step.state} />
      <div>
        {stepText(step)}
        {step.state !== "planned" && <span class="unseen"> ({step.state})</span>}
        {began && ended && ended >= began && <span class="faint"> {duration(ended - began)}</span>}
        {step.undo && <small>If the change fails: {step.undo}</small>}
        {step.unit === "bytes" && <Amount label={stepText(step)} {...step} />}
        {step.problem && <small class="problem">{step.problem}</small>}
      </div>
    </li>
  );
}

/** The steps before the commit, the commit, and the steps after it. */
export function Steps({ steps, committed }: { steps: Step[]; committed: boolean }) {
  const lines = (after: boolean) => steps.map((step, at) => step.after === after && <StepLine key={at} step={step} />);
  if (steps.some(({ title }) => title)) return <ol class="steps">{lines(false)}</ol>; // a job has no commit
  const state = committed ? "done" : "planned";
  return (
    <ol class="steps">
      {lines(false)}
      <li class={state}>
        <Mark state={state} />
        <div>
          Commit the change
          {!committed && steps.some(({ after }) => after) && <small>No rollback after this point</small>}
        </div>
      </li>
      {lines(true)}
    </ol>
  );
}

/** The button stands beside the words for what it does, so it needs no dialog. */
function Cancel({ operation }: { operation: Operation }) {
  const cancel = async () => {
    const { error } = await new Run([cancelling(operation, usualProject())]).ended;
    if (error) tell(error, true);
  };
  return (
    <div class="cancel">
      <button type="button" class="warn" onClick={cancel}>
        Cancel the operation
      </button>
      <small>{cancelling(operation).unplanned}</small>
    </div>
  );
}

function Bar({ label, progress }: { label: string; progress: Progress }) {
  const { unit, done, total, bytes, rate, seconds_left: left } = progress;
  const amounts =
    unit === "bytes" ? [`${size(done)} of ${size(total)}`] : [`${done} of ${total} ${unit}`, bytes && size(bytes)];
  const text = [...amounts, rate && sizeRate(rate), left && `${duration(left * 1000)} left`]
    .filter(Boolean)
    .join(" · ");
  return <Meter label={label} used={done} total={total} text={text} />;
}

const childrenShown = 8;

/** The operation's progress, and below it that of its running descendants. */
function Tree({ operation }: { operation: Operation }) {
  const children = (operation.running_children ?? []).slice(0, childrenShown);
  return (
    <>
      {operation.progress && <Bar label={operation.description} progress={operation.progress} />}
      {children.length > 0 && (
        <ul class="steps" aria-label="Running child operations">
          {children.map((url) => (
            <Child key={url} url={url} />
          ))}
        </ul>
      )}
    </>
  );
}

function Child({ url }: { url: string }) {
  const child = useOperation(url.split("/").pop()).data;
  if (!child || isOver(child)) return null;
  return (
    <li class="running">
      <Spinner />
      <div>
        {child.description} <span class="faint">{child.entity?.split("/").pop()}</span>
        <Tree operation={child} />
      </div>
    </li>
  );
}

export function OperationSteps({ operation }: { operation: Operation }) {
  const steps = operation.steps ?? [];
  const committed = operation.status_code === 200 || steps.some(({ after, state }) => after && state !== "planned");
  const runs = !isOver(operation);
  const hasChildren = steps.some(({ title }) => title) || Boolean(operation.running_children?.length);
  const progress = operation.metadata?.cloud_progress;
  return (
    <>
      {runs && typeof progress === "string" && <p role="status">{progress}</p>}
      {operation.class === "task" && (steps.length > 0 || committed) && <Steps steps={steps} committed={committed} />}
      {runs && hasChildren && <Tree operation={operation} />}
      {runs && operation.may_cancel && <Cancel operation={operation} />}
      {runs && !operation.may_cancel && operation.class === "task" && <small>{cancelText.no}</small>}
    </>
  );
}
