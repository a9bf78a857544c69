import { SquareTerminal } from "lucide-preact";
import type { ComponentChildren } from "preact";
import type { Instance } from "../../api/types";
import { now } from "../../live/clock";
import { moment, percent, size, uptime } from "../../text/units";
import { Badge, Meter, When } from "../../widgets/basics";
import { href } from "../../widgets/router";
import type { Column } from "../../widgets/table";
import { mayDo, powerActions } from "./actions";
import {
  addressesOf,
  isUp,
  measuresOf,
  memoryLimit,
  processorUse,
  rootDisk,
  runs,
  shownStatus,
  Tags,
  TypeIcon,
  typeText,
} from "./facts";
import { backupStatusOf, knownState } from "./list_data";

type Shown = (instance: Instance) => ComponentChildren;

/** A cell of its own, so that a new measurement renders nothing else. */
function Measured({ of, show }: { of: Instance; show: Shown }) {
  const content = show(of);
  return <span title={typeof content === "string" ? content : undefined}>{content}</span>;
}

function measured(
  title: string,
  value: (instance: Instance) => number | undefined,
  format: (value: number, of: Instance) => ComponentChildren,
): Column<Instance> {
  const show: Shown = (one) => shown(value(one), (number) => format(number, one));
  return {
    title,
    value: (one) => value(one) ?? -1,
    cell: (one) => <Measured of={one} show={show} />,
    look: "number",
    minor: true,
  };
}

function addresses(title: string, family: "inet" | "inet6"): Column<Instance> {
  const value = (one: Instance) => addressesOf(knownState(one), family).join(" ");
  return { title, value, cell: (one) => <Measured of={one} show={value} />, look: "code", minor: family === "inet6" };
}

function upFor(one: Instance): number | undefined {
  const started = isUp(one) ? moment(knownState(one)?.started_at ?? one.last_used_at) : undefined;
  return started && now.value - started;
}

/** Of a row that has not been in sight: the mean since the start. */
function cpuUse(one: Instance): number | undefined {
  const [state, time] = [isUp(one) ? knownState(one) : undefined, upFor(one)];
  return (
    processorUse(measuresOf(one).slice(-2))[0]?.[1] ??
    (state && time && time > 60_000 ? state.cpu.usage / 1e6 / time : undefined)
  );
}

function memoryCell(used: number, one: Instance) {
  const limit = memoryLimit(one);
  return limit ? (
    <span title={`of ${size(limit)}`}>
      <Meter label={`Memory of ${one.name}`} used={used} total={limit} text={size(used)} />
    </span>
  ) : (
    size(used)
  );
}

function QuickActions({ of }: { of: Instance }) {
  const power = powerActions([of]).find(({ label }) => label !== "Restart");
  return (
    <span class="quick">
      {runs(of) && mayDo("can_exec", of) && (
        <a
          class="button icon"
          href={href(["instances", of.name, "terminal"], of.project)}
          aria-label={`Terminal of ${of.name}`}
          title="Terminal"
        >
          <SquareTerminal />
        </a>
      )}
      {power?.icon && (
        <button
          type="button"
          class="icon"
          aria-label={`${power.label} ${of.name}`}
          title={power.label}
          onClick={power.run}
        >
          <power.icon />
        </button>
      )}
    </span>
  );
}

const shown = (value: number | undefined, format: (value: number) => ComponentChildren) =>
  value === undefined || value < 0 ? undefined : format(value);
const text = (title: string, value: (instance: Instance) => string): Column<Instance> => ({
  title,
  value,
  minor: true,
});
const time = (title: string, field: "created_at" | "last_used_at"): Column<Instance> => ({
  title,
  value: (one) => Date.parse(one[field]),
  cell: (one) => <When time={one[field]} />,
  minor: true,
});

export const instanceColumns: Column<Instance>[] = [
  {
    title: "Name",
    value: (one) => one.name,
    look: "name",
    cell: (one) => (
      <>
        <a class="named" href={href(["instances", one.name], one.project)}>
          <TypeIcon of={one} />
          {one.name}
        </a>
        <Tags of={one} />
      </>
    ),
  },
  { title: "Status", value: shownStatus, cell: (one) => <Badge text={shownStatus(one)} /> },
  text("Project", (one) => one.project),
  text("Member", (one) => one.location),
  text("Type", typeText),
  addresses("IPv4", "inet"),
  addresses("IPv6", "inet6"),
  measured("CPU", cpuUse, percent),
  measured("Memory", (one) => (isUp(one) ? knownState(one)?.memory.usage : undefined), memoryCell),
  measured(
    "Disk",
    (one) => knownState(one)?.disk?.[rootDisk(one.expanded_devices)?.[0] ?? ""]?.usage || undefined,
    size,
  ),
  measured("Processes", (one) => (isUp(one) ? knownState(one)?.processes : undefined), String),
  measured("Uptime", upFor, uptime),
  {
    title: "Last snapshot",
    value: (one) => moment(backupStatusOf(one)?.last_snapshot_at) ?? 0,
    cell: (one) => <When time={backupStatusOf(one)?.last_snapshot_at} />,
    minor: true,
  },
  { ...text("Image", (one) => one.config["image.description"] ?? ""), look: "short" },
  { ...text("Description", (one) => one.description), look: "wide" },
  text("Profiles", (one) => one.profiles.join(", ")),
  text("Pool", (one) => rootDisk(one.expanded_devices)?.[1].pool ?? ""),
  time("Created", "created_at"),
  time("Last started", "last_used_at"),
  { title: "Shortcut", cell: (one) => <QuickActions of={one} />, look: "buttons", minor: true },
];

export const usualColumns = ["Status", "Project", "Member", "IPv4", "CPU", "Memory", "Image", "Created", "Shortcut"];

/** Sorting by these needs the state of every instance. */
export const measuredColumns = /^-?(IPv4|IPv6|CPU|Memory|Disk|Processes)$/;
