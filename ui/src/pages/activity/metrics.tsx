import { useSignal } from "@preact/signals";
import { rates, useFigures } from "../../live/figures";
import { allProjects } from "../../live/instances";
import { clustered, session } from "../../live/session";
import { type Sample, samplesOf } from "../../text/open_metrics";
import { percent, size, sizeRate } from "../../text/units";
import { Empty, Notice } from "../../widgets/basics";
import { Chart } from "../../widgets/chart";
import { Page } from "../../widgets/page";
import { href, scope } from "../../widgets/router";
import { Table } from "../../widgets/table";

/** What each family adds to, and with which sign. */
const figures = {
  lxd_cpu_seconds_total: ["cpu", 1],
  lxd_memory_MemTotal_bytes: ["memory", 1],
  lxd_memory_MemFree_bytes: ["memory", -1],
  lxd_network_receive_bytes_total: ["received", 1],
  lxd_network_transmit_bytes_total: ["sent", 1],
  lxd_disk_read_bytes_total: ["read", 1],
  lxd_disk_written_bytes_total: ["written", 1],
  lxd_procs_total: ["processes", 1],
  troupe_resident_bytes: ["resident", 1],
  troupe_events_total: ["events", 1],
} as const;
type Figure = (typeof figures)[keyof typeof figures][0];
type Sums = Partial<Record<Figure, number>>;

const families = new Set(Object.keys(figures));
const counters: Figure[] = ["cpu", "received", "sent", "read", "written", "events"];
const pointsKept = 120; // ten minutes
const daemon = ""; // among the instances' keys

function sumsOf(samples: Sample[]): Map<string, Sums> {
  const all = new Map<string, Sums>();
  for (const { name, labels, value } of samples) {
    if (labels.device === "lo" || labels.mode === "idle") continue;
    const [figure, sign] = figures[name as keyof typeof figures];
    const key = labels.name ? `${labels.project}/${labels.name}` : daemon;
    const sums = all.get(key) ?? {};
    all.set(key, { ...sums, [figure]: (sums[figure] ?? 0) + sign * value });
  }
  return all;
}

interface Reading {
  time: number;
  sums: Map<string, Sums>;
}

/** Counters become rates, instance by instance: one that stops must not take its past out of the sum. */
function withRates(now: Reading, before: Reading | undefined): [string, Sums][] {
  return [...now.sums].map(([key, sums]) => {
    const earlier = before?.sums.get(key);
    const rate = (figure: Figure) =>
      before && earlier
        ? rates(
            [
              { ...earlier, time: before.time },
              { ...sums, time: now.time },
            ],
            (one) => one[figure] ?? 0,
          )[0]?.[1]
        : undefined;
    return [key, { ...sums, ...Object.fromEntries(counters.map((figure) => [figure, rate(figure)])) }];
  });
}

function Charts({ project }: { project: string }) {
  const last = useSignal<{ reading: Reading; rows: [string, Sums][] } | undefined>(undefined);
  const totals = useSignal<(Sums & { time: number })[]>([]);
  const problem = useSignal("");
  // Without a project the server tells its own figures, too.
  const whole = session.value?.rights === "all" && (project === allProjects || session.value.projects.length === 1);
  useFigures({ metrics: whole ? {} : { project } }, (frame) => {
    if (frame.type === "error") problem.value = frame.error;
    if (frame.type !== "metrics") return;
    const reading = { time: frame.time, sums: sumsOf(samplesOf(frame.text, families)) };
    const rows = withRates(reading, last.value?.reading);
    const total = (figure: Figure) =>
      counters.includes(figure) && !last.value
        ? undefined
        : rows.reduce((sum, [, each]) => sum + (each[figure] ?? 0), 0);
    totals.value = [
      ...totals.value.slice(-pointsKept),
      { time: frame.time, ...Object.fromEntries(Object.values(figures).map(([figure]) => [figure, total(figure)])) },
    ];
    last.value = { reading, rows };
  });
  const line = (name: string, figure: Figure) => ({
    name,
    points: totals.value.flatMap((one): [number, number][] =>
      one[figure] === undefined ? [] : [[one.time, one[figure]]],
    ),
  });
  const column = (title: string, figure: Figure, format: (value: number) => string, minor = false) => ({
    title,
    value: ([, sums]: [string, Sums]) => sums[figure] ?? 0,
    cell: ([, sums]: [string, Sums]) => (sums[figure] === undefined ? "–" : format(sums[figure])),
    look: "number" as const,
    minor,
  });
  const link = (key: string) => (
    <a href={href(["instances", key.split("/")[1] ?? ""], key.split("/")[0])}>
      {project === allProjects ? key : key.split("/")[1]}
    </a>
  );
  return (
    <>
      {problem.value && <Notice tone="bad">{problem.value}</Notice>}
      <div class="tiles charts">
        <Chart title="CPU" series={[line("usage, relative to one core", "cpu")]} format={percent} least={0.1} />
        <Chart title="Memory" series={[line("used", "memory")]} format={size} least={2 ** 24} />
        <Chart
          title="Network"
          series={[line("in", "received"), line("out", "sent")]}
          format={sizeRate}
          least={2 ** 14}
        />
        <Chart
          title="Disks"
          series={[line("read", "read"), line("written", "written")]}
          format={sizeRate}
          least={2 ** 20}
        />
        {whole && <Chart title="Daemon memory" series={[line("resident", "resident")]} format={size} least={2 ** 26} />}
        {whole && (
          <Chart
            title="Events"
            series={[line("per second", "events")]}
            format={(value) => value.toFixed(1)}
            least={5}
          />
        )}
      </div>
      <Table
        label="Metrics per instance"
        rows={(last.value?.rows ?? []).filter(([key]) => key !== daemon)}
        keyOf={([key]) => key}
        firstOrder="-CPU"
        columns={[
          { title: "Instance", value: ([key]) => key, cell: ([key]) => link(key) },
          column("CPU", "cpu", percent),
          column("Memory", "memory", size),
          column("Received", "received", sizeRate, true),
          column("Sent", "sent", sizeRate, true),
          column("Written", "written", sizeRate, true),
          column("Processes", "processes", String, true),
        ]}
        empty={last.value && <Empty title="No running instances" />}
      />
    </>
  );
}

export function MetricsPage() {
  return (
    <Page title="Metrics">
      {clustered.value && (
        <Notice>These are the metrics of member {session.value?.server.environment.server_name}.</Notice>
      )}
      <Charts key={scope.value} project={scope.value} />
    </Page>
  );
}
