import { CircleAlert, SquareTerminal, X } from "lucide-preact";
import type { Operation } from "../api/types";
import { backgroundRuns, dismissRun, Run } from "../changes/run";
import { cancelling } from "../changes/server";
import { running } from "../live/running";
import { usualProject } from "../live/session";
import { openShells } from "../live/shells";
import { subjectOf, tasks } from "../pages/activity/operations";
import { titleOf } from "../review/runs";
import { percent } from "../text/units";
import { Meter, Spinner } from "../widgets/basics";
import { hasDialog } from "../widgets/dialog";
import { targetOf } from "../widgets/links";
import { href } from "../widgets/router";
import { tell } from "../widgets/toasts";

const shownMax = 8;

async function cancel(operation: Operation): Promise<void> {
  const { error } = await new Run([cancelling(operation, usualProject())]).ended;
  if (error) tell(error, true);
}

function Cross({ label, run }: { label: string; run: () => void }) {
  return (
    <button type="button" class="icon" aria-label={label} title={label} onClick={run}>
      <X />
    </button>
  );
}

function Task({ operation, title }: { operation: Operation; title: string }) {
  const progress = Object.entries(operation.metadata ?? {}).find(
    ([key, value]) => key.endsWith("_progress") && typeof value === "string",
  );
  return (
    <li class="late">
      <Spinner />
      <a href={href(["operations", operation.id])}>{title}</a>
      {progress && <small>{String(progress[1])}</small>}
      {operation.may_cancel && <Cross label={`Cancel: ${title}`} run={() => cancel(operation)} />}
    </li>
  );
}

function OwnRun({ run }: { run: Run }) {
  const { upload, error, at, operation: id } = run.progress.value;
  const [title, operation] = [run.job[at]?.title ?? titleOf(run.job), running.value.get(id ?? "")];
  if (error)
    return (
      <li class="bad">
        <CircleAlert />
        <span title={error}>
          {title}: {error}
        </span>
        <Cross label={`Dismiss: ${title}`} run={() => dismissRun(run)} />
      </li>
    );
  if (operation) return <Task operation={operation} title={title} />;
  return (
    <li>
      <Spinner />
      <span>{title}</span>
      {upload && (
        <Meter
          label={title}
          used={upload.done}
          total={upload.total}
          text={percent(upload.done / (upload.total || 1))}
        />
      )}
      {upload && <Cross label={`Cancel: ${title}`} run={() => run.stopUpload.abort()} />}
    </li>
  );
}

/** On every page: uploads, operations, failures of work in the background, and open shells. */
export function Tray() {
  const [runs, shells] = [backgroundRuns.value, openShells()];
  const own = new Set(runs.map(({ progress }) => progress.value.operation));
  const others = hasDialog() ? [] : tasks().filter(({ id }) => !own.has(id));
  const hidden = Math.max(runs.length - shownMax, 0) + Math.max(others.length - shownMax, 0);
  if (runs.length + others.length + shells.length === 0) return null;
  return (
    <aside class={runs.length + shells.length > 0 ? "tray" : "tray late"} aria-label="Work in progress">
      <ul>
        {runs.slice(0, shownMax).map((run) => (
          <OwnRun key={run} run={run} />
        ))}
        {others.slice(0, shownMax).map((one) => (
          <Task
            key={one.id}
            operation={one}
            title={`${one.description} ${subjectOf(one) ? targetOf(subjectOf(one) ?? "").name : ""}`}
          />
        ))}
        {hidden > 0 && (
          <li>
            <a href={href(["operations"])}>{hidden} more</a>
          </li>
        )}
        {shells.map(({ id, name, project }) => (
          <li key={id}>
            <SquareTerminal />
            <a href={href(["instances", name, "terminal"], project, { shell: id })}>Shell in {name}</a>
          </li>
        ))}
      </ul>
    </aside>
  );
}
