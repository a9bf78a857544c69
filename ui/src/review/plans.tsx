import { useRef } from "preact/hooks";
import type { Consequence, Plan } from "../api/types";
import type { Change, Job } from "../changes/change";
import type { Difference } from "../changes/differences";
import { planOf } from "../changes/run";
import { about, Query, useQuery } from "../live/query";
import { capital } from "../text/units";
import { Notice } from "../widgets/basics";
import { Steps } from "./steps";

/** For each change of each job. */
export type Plans = (Plan | undefined)[][];

const replannedMax = 10; // jobs; the plans of so many are made anew whenever anything changes

/** `fresh`: the plans are of these very jobs. Until they are, the last ones stay, so that nothing flickers while one types. */
export function usePlans(jobs: Job[] | undefined): { plans?: Plans; fresh: boolean } {
  const key = jobs && JSON.stringify(jobs);
  const newest = useRef(key);
  const last = useRef<Plans | undefined>(undefined);
  newest.current = key;
  const query = useQuery(key, () => {
    const plan = (change: Change) => planOf(change, () => newest.current === key);
    const read = async () => ({ metadata: await Promise.all((jobs ?? []).map((job) => Promise.all(job.map(plan)))) });
    return new Query(read, (jobs?.length ?? 0) <= replannedMax ? about("") : () => false);
  });
  last.current = query.data ?? last.current;
  return { plans: last.current, fresh: jobs !== undefined && query.data !== undefined };
}

export const refusalsOf = (plans: (Plan | undefined)[] = []) =>
  plans.flatMap((plan) => plan?.restrictions ?? []).map(({ message }) => message);

function shown(value: unknown): string {
  if (Array.isArray(value)) return value.map(shown).join(Object(value[0]) === value[0] ? "\n" : ", ") || "none";
  if (typeof value !== "object" || value === null) return String(value) || "empty";
  return Object.entries(value)
    .map(([key, each]) => `${key}=${each}`)
    .join(" ");
}

function DifferenceLine({ path: [first, ...rest], before, after }: Difference) {
  return (
    <li>
      <code>{(first === "config" && rest.length > 0 ? rest : [first, ...rest]).join(" ")}</code>
      {before !== undefined && (
        <del>
          <span class="unseen">was </span>
          {shown(before)}
        </del>
      )}
      {after !== undefined && (
        <ins>
          <span class="unseen">becomes </span>
          {shown(after)}
        </ins>
      )}
    </li>
  );
}

function Outline({ steps, notes }: { steps: string[]; notes: string[] }) {
  return (
    <>
      <ol>
        {steps.map((step) => (
          <li key={step}>{step}</li>
        ))}
      </ol>
      {notes.map((note) => (
        <Notice key={note}>{note}</Notice>
      ))}
    </>
  );
}

function Reverted({ resources }: { resources: NonNullable<Plan["resources"]> }) {
  if (resources.length === 0) return <p>Nothing changes: the old values are in place.</p>;
  return resources.map(({ action, type, name, changes, loses_data }) => (
    <div key={`${action} ${type} ${name}`} class="plan">
      <p>
        {capital(action)} {type.replaceAll("_", " ")} {name}
        {loses_data && ", with its data"}.
      </p>
      {action !== "delete" && (
        <ul class="differences">
          {changes.map((one) =>
            DifferenceLine({ path: one.path, before: one.old ?? undefined, after: one.new ?? undefined }),
          )}
        </ul>
      )}
    </div>
  ));
}

function PlannedWork({ change, plan }: { change: Change; plan: Plan }) {
  if (plan.outline) return <Outline {...plan.outline} />;
  if (plan.resources) return <Reverted resources={plan.resources} />;
  if (!change.outcome && !change.differences) return <Steps steps={plan.steps} committed={false} />;
  return (
    <details>
      <summary>Steps</summary>
      <Steps steps={plan.steps} committed={false} />
    </details>
  );
}

/** What loses data or interrupts an instance. */
function Consequences({ all }: { all: Consequence[] }) {
  const serious = all.filter(({ action, loses_data }) => loses_data || action === "stop" || action === "restart");
  if (serious.length === 0) return null;
  return (
    <ul aria-label="Consequences">
      {serious.map(({ action, type, name, url, loses_data, to_trash }) => (
        <li key={`${action} ${url}`}>
          {capital(action)} {type.replaceAll("_", " ")} {name}
          {loses_data && (to_trash ? ": its data is kept in the trash" : ": its data is lost for good")}
        </li>
      ))}
    </ul>
  );
}

export function ChangePlan({ change, plan, titled }: { change: Change; plan?: Plan; titled: boolean }) {
  return (
    <div class="plan">
      {titled && <strong>{change.title}</strong>}
      {change.outcome && <p class="outcome">{change.outcome}</p>}
      {change.differences && <ul class="differences">{change.differences.map(DifferenceLine)}</ul>}
      {change.unplanned && <p>{change.unplanned}</p>}
      {plan?.possible && <Consequences all={plan.consequences ?? []} />}
      {plan?.possible && <PlannedWork change={change} plan={plan} />}
      {plan?.notes?.map((note) => (
        <Notice key={note}>{note}</Notice>
      ))}
      {plan && plan.at_restart.length > 0 && (
        <Notice tone="busy">At the next start only: {plan.at_restart.join(", ")}</Notice>
      )}
      {refusalsOf([plan]).map((message) => (
        <Notice key={message} tone="bad">
          {message}
        </Notice>
      ))}
    </div>
  );
}
