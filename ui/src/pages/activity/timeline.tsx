import { useSignal } from "@preact/signals";
import { Undo2 } from "lucide-preact";
import type { Lifecycle, ServerEvent } from "../../api/types";
import { partsOf } from "../../api/urls";
import { reverting } from "../../changes/server";
import { allProjects } from "../../live/instances";
import { clustered, mayOnServer } from "../../live/session";
import { follows } from "../../live/stream";
import { type Choice, numberOf, type Timeline, useTimeline } from "../../live/timeline";
import { ReviewDialog } from "../../review/review";
import { eventDetails, eventTitle, mayBeReverted } from "../../text/events";
import { lazy } from "../../text/units";
import { Empty, Loaded, Notice } from "../../widgets/basics";
import { openDialog } from "../../widgets/dialog";
import { bound, CheckField, SearchBox, typing } from "../../widgets/fields";
import { ThingLink, targetOf } from "../../widgets/links";
import { Page } from "../../widgets/page";
import { parameter, scope, setParameter } from "../../widgets/router";
import { type Column, Table } from "../../widgets/table";

const timeFormat = lazy(() => new Intl.DateTimeFormat(undefined, { dateStyle: "short", timeStyle: "medium" }));
export const clockTime = (time: string) => timeFormat().format(new Date(time));

const inAddress = (name: string) => bound(parameter(name), (value) => setParameter(name, value));

/** The moment that the user has gone back to, as the server takes it. */
export function chosenMoment(): string | undefined {
  const at = Date.parse(parameter("until"));
  return Number.isNaN(at) ? undefined : new Date(at + 999).toISOString(); // with that whole second
}

export function TimeTools({ label }: { label: string }) {
  return (
    <div class="toolbar">
      <SearchBox label={label} of={inAddress("q")} />
      <label class="inline">
        Go back to <input type="datetime-local" step={1} {...typing(inAddress("until"))} />
      </label>
      {parameter("until") && (
        <button type="button" onClick={() => setParameter("until", "")}>
          Now
        </button>
      )}
    </div>
  );
}

/** The stretch of the log that was read, with the ways to more of it. */
export function Stretch({
  of,
  children,
}: {
  of: Timeline;
  children: (events: ServerEvent[]) => preact.ComponentChildren;
}) {
  return (
    <Loaded from={of}>
      {({ events, hasNewer, hasOlder }) => (
        <>
          {of.error && <Notice tone="bad">{of.error.message}</Notice>}
          {hasNewer && (
            <button type="button" class="more" onClick={() => of.newer()}>
              Show newer
            </button>
          )}
          {children(events)}
          {hasOlder && (
            <button type="button" class="more" onClick={() => of.older()}>
              Show older
            </button>
          )}
        </>
      )}
    </Loaded>
  );
}

/** The events of these types in a project, with those of the server for who may see them. */
export function ofProject(project: string, types: string[]): Choice {
  const all = project === allProjects;
  const ofServer = (event: ServerEvent) => !event.project && mayOnServer("can_view_privileged_events");
  return {
    parameters: { type: types.join(","), ...(all ? { "all-projects": true } : { project }) },
    fits: (event) => types.includes(event.type) && (all || event.project === project || ofServer(event)),
  };
}

export function ofInstance(project: string, name: string): Choice {
  const fits = (event: ServerEvent) => {
    if (event.type !== "lifecycle" || event.project !== project) return false;
    const [, collection, named] = partsOf(event.metadata.source).parts;
    return collection === "instances" && named === name;
  };
  return { parameters: { entity: `instance/${project}/${name}`, project }, fits };
}

const who = ({ metadata }: Lifecycle) =>
  metadata.requestor?.username.replace(/^([0-9a-f]{12})[0-9a-f]{52}$/, "$1") ?? "";

function columnsOf(named: boolean): Column<Lifecycle>[] {
  const all: (Column<Lifecycle> | false)[] = [
    {
      title: "Time",
      value: numberOf,
      cell: ({ timestamp }) => <time dateTime={timestamp}>{clockTime(timestamp)}</time>,
      look: "narrow",
    },
    { title: "Event", value: eventTitle },
    named && { title: "Resource", cell: ({ metadata }) => <ThingLink url={metadata.source} /> },
    {
      title: "Details",
      cell: (event) => <span title={eventDetails(event)}>{eventDetails(event)}</span>,
      minor: true,
      look: "wide",
    },
    { title: "User", value: who, minor: true, look: "narrow" },
    clustered.value && { title: "Member", value: ({ location }) => location, minor: true, look: "narrow" },
  ];
  return all.filter((each) => each !== false);
}

function RevertForm({ event }: { event: Lifecycle }) {
  const force = useSignal(false);
  const change = reverting(
    numberOf(event),
    `${eventTitle(event)}, ${targetOf(event.metadata.source).name}`,
    event.project,
    force.value,
  );
  const option = <CheckField label="Also overwrite values that have changed since" of={force} />;
  return (
    <ReviewDialog
      title={change.title}
      verb="Revert"
      jobs={[[change]]}
      option={option}
      danger={event.metadata.action.endsWith("-created")}
    />
  );
}

const eventActions = (event: Lifecycle) => [
  mayBeReverted(event) && { label: "Revert", icon: Undo2, run: () => openDialog(<RevertForm event={event} />) },
];

export function Events({ choice, named }: { choice: Choice; named: boolean }) {
  const timeline = useTimeline(choice, chosenMoment());
  const sought = parameter("q").toLowerCase();
  const fits = (event: Lifecycle) =>
    [eventTitle(event), targetOf(event.metadata.source).name, eventDetails(event), who(event)]
      .join(" ")
      .toLowerCase()
      .includes(sought);
  return (
    <>
      <TimeTools label="Filter events" />
      <Stretch of={timeline}>
        {(events) => (
          <Table
            label="Events"
            rows={sought ? (events as Lifecycle[]).filter(fits) : (events as Lifecycle[])}
            columns={columnsOf(named)}
            keyOf={({ cursor }) => cursor}
            nameOf={(event) => `event ${numberOf(event)}`}
            actions={eventActions}
            firstOrder="-Time"
            empty={<Empty title="No events" />}
          />
        )}
      </Stretch>
    </>
  );
}

export function TimelinePage() {
  return (
    <Page title="Timeline">
      {follows(scope.value) ? (
        <Events choice={ofProject(scope.value, ["lifecycle", "security"])} named />
      ) : (
        <Notice>You do not have permission to view the events of this project.</Notice>
      )}
    </Page>
  );
}
