import { useSignal } from "@preact/signals";
import { CircleCheck } from "lucide-preact";
import type { InstanceCounts, ProjectSummary, ServerOverview } from "../../api/overview";
import type { Lifecycle, ServerEvent } from "../../api/types";
import { allProjects } from "../../live/instances";
import { useOverview } from "../../live/overview";
import { clustered, mayInProject, session } from "../../live/session";
import { follows } from "../../live/stream";
import { useTimeline } from "../../live/timeline";
import { eventDetails, eventTitle } from "../../text/events";
import { size } from "../../text/units";
import { Badge, Card, Facts, Loaded, Meter, When } from "../../widgets/basics";
import { CapacityMeter, cpuText, sumOf } from "../../widgets/capacity";
import { firstUnlessChosen, SelectField } from "../../widgets/fields";
import { ThingLink } from "../../widgets/links";
import { Page } from "../../widgets/page";
import { href, project } from "../../widgets/router";
import { type Column, Table } from "../../widgets/table";
import { ofProject } from "../activity/timeline";
import { createAction, NoInstances } from "../instances/list";
import { SetUpNotice } from "../instances/set_up";
import { HostUsage, marksOf } from "../usage";
import { MemberUsage } from "./members";

const eventsShown = 10;
const issuesShown = 6;

const isAdministrator = () => session.value?.rights === "all";
const widestScope = () =>
  isAdministrator() && (session.value?.projects.length ?? 0) > 1 ? allProjects : project.value;

function Attention({ attention, more_issues }: ServerOverview) {
  const all = useSignal(false);
  const hidden = all.value ? 0 : Math.max(attention.length - issuesShown, 0);
  return (
    <Card title="Needs attention">
      {attention.length === 0 && (
        <p class="all-well">
          <CircleCheck /> Nothing needs attention.
        </p>
      )}
      <ul class="lines">
        {attention.slice(0, attention.length - hidden).map(({ severity, message, url }) => (
          <li key={`${url} ${message}`}>
            <Badge text={severity} />
            <span class="message">{message}</span>
            {url && <ThingLink url={url} />}
          </li>
        ))}
      </ul>
      {hidden > 0 && (
        <button
          type="button"
          onClick={() => {
            all.value = true;
          }}
        >
          Show {hidden} more
        </button>
      )}
      {hidden === 0 && more_issues > 0 && <p class="faint">And {more_issues} more.</p>}
    </Card>
  );
}

function States({ of }: { of: InstanceCounts }) {
  const states: [string, string, number][] = [
    ["running", "running", of.running],
    ["stopped", "stopped", of.stopped],
    ["paused", "frozen", of.frozen],
    ["other", "", of.other],
  ];
  return (
    <Card title="Instances">
      <div class="numbers">
        {states
          .filter(([, , number], at) => number > 0 || at < 2)
          .map(([word, status, number]) => (
            <a key={word} href={href(["instances"], widestScope(), { status })}>
              <b>{number.toLocaleString("en")}</b> {word}
            </a>
          ))}
      </div>
    </Card>
  );
}

function Capacities({ members, pools }: ServerOverview) {
  const online = members.filter(({ status }) => status !== "Offline");
  return (
    <Card title={clustered.value ? `Cluster: ${online.length} of ${members.length} members online` : "Host"}>
      <Facts
        of={{
          "CPU load": (
            <CapacityMeter label="CPU load" of={sumOf(online.map(({ cpu }) => cpu))} format={cpuText} reserved />
          ),
          Memory: <CapacityMeter label="Memory" of={sumOf(online.map(({ memory }) => memory))} reserved />,
          ...Object.fromEntries(
            pools.map(({ name, space }) => [
              `Pool ${name}`,
              <CapacityMeter key={name} label={`Pool ${name}`} of={space} reserved />,
            ]),
          ),
        }}
      />
    </Card>
  );
}

function limitMeter({ name, limit, usage }: ProjectSummary["limits"][number]) {
  const format = /memory|disk/.test(name) ? size : String;
  return (
    <Meter key={name} label={name} used={usage} total={limit} text={`${name} ${format(usage)} of ${format(limit)}`} />
  );
}

const projectColumns: Column<ProjectSummary>[] = [
  {
    title: "Project",
    value: ({ name }) => name,
    cell: ({ name }) => (
      <a class="named" href={href(["instances"], name)}>
        {name}
      </a>
    ),
  },
  {
    title: "Running",
    value: ({ instances }) => instances.running,
    cell: ({ instances }) => `${instances.running} of ${instances.total}`,
    look: "number",
  },
  {
    title: "Limits",
    cell: ({ limits }) => (
      <div class="toolbar">{limits.length > 0 ? limits.map(limitMeter) : <span class="faint">none</span>}</div>
    ),
    look: "buttons",
    minor: true,
  },
];

function Charts({ members, events }: Pick<ServerOverview, "members"> & { events?: ServerEvent[] }) {
  const names = members.filter(({ status }) => status !== "Offline").map(({ name }) => name);
  const chosen = firstUnlessChosen(useSignal(session.value?.server.environment.server_name ?? ""), names);
  const member = members.find(({ name }) => name === chosen.value);
  const own = clustered.value ? events?.filter(({ location }) => location === chosen.value) : events;
  return (
    <>
      {clustered.value && (
        <div class="adder">
          <SelectField label="Usage of member" of={chosen} options={names} />
        </div>
      )}
      <HostUsage
        member={clustered.value ? chosen.value : undefined}
        limits={{ cpu: member?.cpu.total, memory: member?.memory.total }}
        marks={marksOf(own, true).slice(0, 2 * eventsShown)}
      />
    </>
  );
}

function RecentEvents({ events }: { events: Lifecycle[] }) {
  return (
    <Card title="Recent events" tools={<a href={href(["timeline"], widestScope())}>All events</a>}>
      <ul class="lines">
        {events.map((one) => (
          <li key={one.cursor}>
            <ThingLink url={one.metadata.source} />
            <span title={eventDetails(one)}>
              {eventTitle(one)} <span class="faint">{eventDetails(one)}</span>
            </span>
            <When time={one.timestamp} />
          </li>
        ))}
      </ul>
    </Card>
  );
}

function Summary({ overview }: { overview: ServerOverview }) {
  const { instances, members, projects } = overview;
  const scope = isAdministrator() ? allProjects : project.value;
  const events = useTimeline(ofProject(scope, ["lifecycle"])).data?.events as Lifecycle[] | undefined;
  const recent = events
    ?.filter(({ metadata }) => !/-(retrieved|state-changed)$/.test(metadata.action))
    .slice(0, eventsShown);
  return (
    <>
      {instances.total === 0 && (
        <>
          <SetUpNotice />
          <NoInstances />
        </>
      )}
      <div class="tiles halves">
        <div class="stack">
          <States of={instances} />
          <Attention {...overview} />
        </div>
        {members.length > 0 && <Capacities {...overview} />}
      </div>
      {clustered.value && <MemberUsage members={members} />}
      {isAdministrator() && members.length > 0 && <Charts members={members} events={events} />}
      <div class="tiles halves">
        <Table
          label="Usage of the projects"
          rows={projects}
          columns={projectColumns}
          keyOf={({ name }) => name}
          empty={null}
        />
        {follows(scope) && recent && <RecentEvents events={recent} />}
      </div>
    </>
  );
}

export function OverviewPage() {
  return (
    <Page title="Overview" actions={[mayInProject("can_create_instances", project.value) && createAction]}>
      <Loaded from={useOverview()}>{(overview) => <Summary overview={overview} />}</Loaded>
    </Page>
  );
}
