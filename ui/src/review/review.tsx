import { useSignal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import { useEffect, useRef } from "preact/hooks";
import type { Job } from "../changes/change";
import { boundTo, keepInBackground, type Progress, Run } from "../changes/run";
import { Copyable, Waiting } from "../widgets/basics";
import { closeDialog, Dialog, openDialog } from "../widgets/dialog";
import { Segments, TextField } from "../widgets/fields";
import { saved } from "../widgets/saved";
import { tell } from "../widgets/toasts";
import { PlannedConfig, plannedConfigOf } from "./planned_config";
import { ChangePlan, type Plans, refusalsOf, usePlans } from "./plans";
import { JobLines, RunView, titleOf } from "./runs";

// Every change of the page goes through here: the plan and the commands first, then the steps as they are done.

interface Proposal {
  /** What the button says. */
  verb: string;
  /** Or a sentence that says what is still missing. */
  jobs: Job[] | string;
  danger?: boolean;
  /** The user must type this name first. */
  confirmName?: string;
  /** After all have succeeded. `watched`: the user is still here. */
  onDone?: (watched: boolean) => void;
  /** Shows what the server has answered, in place of closing: a token. */
  result?: (answer: unknown) => ComponentChildren;
  onClose?: () => void;
  /** One switch, for a change that needs no form. */
  option?: ComponentChildren;
  /** The form's fields. */
  children?: ComponentChildren;
}

const spelling = saved<"lxc" | "bus">("spelling", "lxc");

function Commands({ jobs }: { jobs: Job[] }) {
  const changes = jobs.flat();
  const onBus = ({ bus, commands }: Job[number]) =>
    bus ?? ["# No bus call is available here; use this command:", ...commands];
  const lines = changes.flatMap((each) => (spelling.value === "lxc" ? each.commands : onBus(each)));
  return (
    <section class="commands">
      <header>
        <h3>As a command</h3>
        <Segments
          label="Command syntax"
          of={spelling}
          options={[
            ["lxc", "lxc"],
            ["bus", "bus"],
          ]}
        />
      </header>
      <Copyable label="the command" text={lines.join("\n")} />
    </section>
  );
}

function Planned({ jobs, plans }: { jobs: Job[]; plans?: Plans }) {
  const [job = []] = jobs;
  if (!plans) return <Waiting text="Planning" />;
  if (jobs.length > 1) return <JobLines jobs={jobs} plans={plans} />;
  return (
    <>
      {job.map((change, at) => (
        <ChangePlan key={at} change={change} plan={plans[0]?.[at]} titled={job.length > 1} />
      ))}
    </>
  );
}

function summary(jobs: Job[], ends: Progress[]): string {
  const [failed, [job = []]] = [ends.filter(({ error }) => error), jobs];
  if (jobs.length > 1)
    return `${ends.length - failed.length} of ${jobs.length} done${failed.length > 0 ? `, ${failed.length} failed` : ""}`;
  return `${titleOf(job)}: ${failed[0]?.error ?? "done"}`;
}

interface Applied {
  jobs: Job[];
  plans: Plans;
  runs: (Run | undefined)[];
  ends?: Progress[];
}

function useApplied({ onDone, onClose, result }: Proposal) {
  const applied = useSignal<Applied | undefined>(undefined);
  const watched = useRef(true);
  useEffect(
    () => () => {
      watched.current = false;
      for (const run of applied.peek()?.runs ?? []) if (run) keepInBackground(run);
    },
    [],
  );
  const apply = async (jobs: Job[], plans: Plans) => {
    const runs = jobs.map((job, at) =>
      refusalsOf(plans[at]).length === 0 ? new Run(boundTo(job, plans[at])) : undefined,
    );
    applied.value = { jobs, plans, runs };
    const ends = await Promise.all(runs.flatMap((run) => run?.ended ?? []));
    const [failed, here] = [ends.some(({ error }) => error), watched.current];
    applied.value = { jobs, plans, runs, ends };
    const closes = !failed && jobs.length === 1 && !result;
    if ((!here && (!failed || jobs.length > 1)) || closes) tell(summary(jobs, ends), failed); // the tray shows a failure
    if (here && closes) onClose?.();
    if (!failed) onDone?.(here);
  };
  return { applied, apply };
}

function Outcome({ applied: { jobs, plans, runs, ends }, result }: { applied: Applied } & Pick<Proposal, "result">) {
  const [[run], [end] = []] = [runs, ends];
  if (end?.state === "done" && result) return <>{result(end.answer)}</>;
  if (jobs.length === 1 && run) return <RunView run={run} />;
  return (
    <>
      <p role="status">{ends ? summary(jobs, ends) : "Running"}</p>
      <JobLines jobs={jobs} plans={plans} runs={runs} />
    </>
  );
}

export function Review(props: Proposal) {
  const { verb, danger, children, onClose } = props;
  const { applied, apply } = useApplied(props);
  const begun = applied.value;
  const jobs = typeof props.jobs === "string" ? undefined : props.jobs;
  const { plans, fresh } = usePlans(begun ? undefined : jobs);
  const possible = plans?.filter((each) => refusalsOf(each).length === 0).length ?? 0;
  const typedName = useSignal("");
  const ready = fresh && possible > 0 && (!props.confirmName || typedName.value.trim() === props.confirmName);
  const button = useRef<HTMLButtonElement>(null);
  useEffect(() => {
    if (ready && !children && !danger) button.current?.focus();
  }, [ready]);
  const submit = (event: Event) => {
    event.preventDefault();
    if (ready && jobs && plans) void apply(jobs, plans);
  };
  const back = () => {
    applied.value = undefined;
  };
  return (
    <form class={children ? "review with-fields" : "review"} onSubmit={submit}>
      {children && (
        <fieldset class="fields" disabled={begun !== undefined}>
          <PlannedConfig.Provider value={plannedConfigOf(fresh ? plans : begun?.plans)}>
            {children}
          </PlannedConfig.Provider>
        </fieldset>
      )}
      <div class="forecast">
        {!begun && props.option}
        <section aria-live={begun ? undefined : "polite"}>
          <h3>{begun ? "Progress" : "Plan"}</h3>
          {begun ? (
            <Outcome applied={begun} result={props.result} />
          ) : jobs ? (
            <Planned jobs={jobs} plans={plans} />
          ) : (
            <p class="faint">{String(props.jobs)}</p>
          )}
        </section>
        {!begun && props.confirmName && (
          <TextField label="Type the name to confirm" of={typedName} placeholder={props.confirmName} />
        )}
        {!begun && jobs && <Commands jobs={jobs} />}
        <footer>
          {onClose && (
            <button type="button" onClick={onClose}>
              {!begun ? "Cancel" : begun.ends ? "Close" : "Go on in the background"}
            </button>
          )}
          {begun?.ends?.some(({ error }) => error) && (
            <button type="button" onClick={back}>
              Back to the plan
            </button>
          )}
          {!begun && (
            <button type="submit" ref={button} class={danger ? "danger" : "primary"} disabled={!ready}>
              {jobs && jobs.length > 1 ? `${verb} ${possible} of ${jobs.length}` : verb}
            </button>
          )}
        </footer>
      </div>
    </form>
  );
}

export function ReviewDialog(props: Proposal & { title: string }) {
  return (
    <Dialog title={props.title} kind={props.children ? "wide" : undefined}>
      <Review onClose={closeDialog} {...props} />
    </Dialog>
  );
}

/** For changes that need no form. */
export function propose(verb: string, jobs: Job[], more: Partial<Proposal> & { title?: string } = {}): void {
  const title = jobs.length === 1 ? titleOf(jobs[0] ?? []) : `${verb} ${jobs.length} resources`;
  openDialog(<ReviewDialog title={title} verb={verb} jobs={jobs} {...more} />);
}
