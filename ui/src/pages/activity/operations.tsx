import type { Operation, ServerEvent } from "../../api/types";
import { withQuery } from "../../api/urls";
import { cancelling } from "../../changes/server";
import { isOver, useOperation } from "../../live/operations";
import { useLive } from "../../live/query";
import { running } from "../../live/running";
import { isShell } from "../../live/shells";
import { follows } from "../../live/stream";
import { useTimeline } from "../../live/timeline";
import { propose } from "../../review/review";
import { OperationSteps } from "../../review/steps";
import { stepText } from "../../text/steps";
import { count, duration } from "../../text/units";
import { Badge, Card, Empty, Facts, Loaded, Notice } from "../../widgets/basics";
import { ThingLink, targetOf } from "../../widgets/links";
import { Page } from "../../widgets/page";
import { href, parameter, project, scope } from "../../widgets/router";
import { type Column, Table } from "../../widgets/table";
import { chosenMoment, clockTime, ofProject, Stretch, TimeTools } from "./timeline";

const cardsMax = 6; // each reads its operation's steps

export const subjectOf = ({ resources }: Operation) =>
  resources?.instances?.[0] ?? Object.values(resources ?? {})[0]?.[0];
const took = (one: Operation) => Date.parse(one.updated_at) - Date.parse(one.created_at);

function Subject({ of }: { of: Operation }) {
  const url = subjectOf(of);
  return url ? <ThingLink url={url} /> : null;
}

const columns: Column<Operation>[] = [
  {
    title: "Started",
    value: ({ id }) => Number.parseInt(id.replace("-", "").slice(0, 12), 16),
    cell: (one) => clockTime(one.created_at),
    look: "narrow",
    minor: true,
  },
  {
    title: "Operation",
    value: (one) => one.description,
    cell: (one) => <a href={href(["operations", one.id])}>{one.description}</a>,
  },
  { title: "Resource", cell: (one) => <Subject of={one} /> },
  { title: "Status", value: (one) => one.status, cell: (one) => <Badge text={one.status} />, look: "narrow" },
  {
    title: "Duration",
    value: took,
    cell: (one) => (isOver(one) ? duration(took(one)) : ""),
    look: "number",
    minor: true,
  },
  { title: "Error", cell: ({ err }) => <span title={err}>{err}</span>, minor: true, look: "wide" },
];

function OperationTable({ rows }: { rows: Operation[] }) {
  const actions = (one: Operation) => [
    one.may_cancel &&
      one.class !== "task" && {
        label: "Cancel",
        danger: true,
        run: () => propose("Cancel operation", [[cancelling(one, project.value)]], { danger: true }),
      },
  ];
  return (
    <Table
      label="Operations"
      rows={rows}
      columns={columns}
      keyOf={({ id }) => id}
      actions={actions}
      firstOrder="-Started"
      empty={<Empty title="No operations" />}
    />
  );
}

/** One that runs, with its steps as they go on. */
export function OperationCard({ operation }: { operation: Operation }) {
  const detailed = useOperation(operation.id).data;
  return (
    <Card title={operation.description} tools={<Subject of={operation} />}>
      {detailed && <OperationSteps operation={detailed} />}
    </Card>
  );
}

export const tasks = () => [...running.value.values()].filter((one) => one.class === "task" && !isShell(one));

function newestOfEach(events: ServerEvent[]): Operation[] {
  const all = events.toReversed().flatMap((event) => (event.type === "operation" ? [event.metadata] : []));
  // What is known to run goes before what an event of the past has said.
  return [...new Map(all.map((one) => [one.id, running.value.get(one.id) ?? one])).values()];
}

function History() {
  const timeline = useTimeline(ofProject(scope.value, ["operation"]), chosenMoment());
  const sought = parameter("q").toLowerCase();
  const fits = (one: Operation) =>
    [one.description, one.status, one.err, targetOf(subjectOf(one) ?? "").name]
      .join(" ")
      .toLowerCase()
      .includes(sought);
  return (
    <>
      <TimeTools label="Filter operations" />
      <Stretch of={timeline}>{(events) => <OperationTable rows={newestOfEach(events).filter(fits)} />}</Stretch>
    </>
  );
}

/** What the server keeps of one thing, or without one the last of the project. */
export function KeptOperations({ project, entity }: { project: string; entity?: string }) {
  const url = withQuery("/1.0/operations", { recursion: 1, all: entity !== undefined, project, entity });
  const name = entity?.split("/").at(-1);
  const query = useLive<Record<string, Operation[]>>(
    url,
    ({ type, metadata }) => type === "operation" && (!name || targetOf(subjectOf(metadata) ?? "").name === name),
  );
  return <Loaded from={query}>{(byStatus) => <OperationTable rows={Object.values(byStatus).flat()} />}</Loaded>;
}

export function OperationsPage() {
  const atWork = tasks();
  return (
    <Page title="Operations">
      {atWork.length > 0 && (
        <div class="tiles">
          {atWork.slice(0, cardsMax).map((one) => (
            <OperationCard key={one.id} operation={one} />
          ))}
        </div>
      )}
      {atWork.length > cardsMax && <p class="faint">{count(atWork.length, "operation")} running</p>}
      {follows(scope.value) ? <History /> : <KeptOperations project={scope.value} />}
    </Page>
  );
}

export function OperationPage({ id }: { id: string }) {
  const query = useOperation(id);
  return (
    <Page
      title={query.data?.description ?? "Operation"}
      within={["operations", "Operations"]}
      beside={query.data && <Badge text={query.data.status} />}
    >
      <Loaded from={query}>
        {(one) => (
          <>
            {one.err && <Notice tone="bad">{one.err}</Notice>}
            {one.left_behind?.map((step) => (
              <Notice key={step.kind} tone="busy">
                Not completed or rolled back: {stepText(step)}. {step.problem}
              </Notice>
            ))}
            <div class="tiles">
              <Card title="Steps">
                <OperationSteps operation={one} />
              </Card>
              <Card title="Details">
                <Facts
                  of={{
                    Resource: subjectOf(one) && <Subject of={one} />,
                    Started: clockTime(one.created_at),
                    Duration: isOver(one) && duration(took(one)),
                    "Child operations": one.children?.length
                      ? one.children.map((url) => (
                          <p key={url}>
                            <ThingLink url={url} />
                          </p>
                        ))
                      : "",
                    ID: <code>{one.id}</code>,
                  }}
                />
              </Card>
            </div>
          </>
        )}
      </Loaded>
    </Page>
  );
}
