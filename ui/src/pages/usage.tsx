import type { UsageHistory, UsageMetric, UsageRange } from "../api/overview";
import type { Lifecycle, ServerEvent } from "../api/types";
import { withQuery } from "../api/urls";
import { useMeasured } from "../live/overview";
import { type Query, useLive } from "../live/query";
import { eventDetails, eventTitle } from "../text/events";
import { percent, size, sizeRate } from "../text/units";
import { Notice } from "../widgets/basics";
import { Chart, type Mark, type Series } from "../widgets/chart";
import { Segments } from "../widgets/fields";
import { targetOf } from "../widgets/links";
import { saved } from "../widgets/saved";

// The past usage of an instance, a host or a pool.

const range = saved<UsageRange>("usage.range", "hour");
const ranges: [UsageRange, string][] = [
  ["hour", "Hour"],
  ["day", "Day"],
  ["week", "Week"],
  ["year", "Year"],
];

const marked =
  /^(instance-(started|stopped|shutdown|restarted|paused|resumed|restored|updated|migrated)|cluster-member-|storage-pool-updated)/;

export function marksOf(events: ServerEvent[] = [], named = false): Mark[] {
  return events
    .filter((one): one is Lifecycle => one.type === "lifecycle" && marked.test(one.metadata.action))
    .map((one) => ({
      time: Date.parse(one.timestamp),
      text: [eventTitle(one), named && targetOf(one.metadata.source).name, eventDetails(one)]
        .filter(Boolean)
        .join(", "),
    }));
}

export const useUsage = (url: string | undefined) =>
  useLive<UsageHistory>(url && withQuery(url, { range: range.value }), () => false);

interface Props {
  history: Query<UsageHistory>;
  /** The CPUs in thousandths, the others in bytes. With `space`, only that is shown. */
  limits: Partial<Record<"cpu" | "memory" | "space", number>>;
  marks?: Mark[];
  /** Measurements that continue the history of the last hour. */
  live?: Partial<Record<UsageMetric, Series["points"]>>;
}

export function UsageCharts({ history, limits, marks, live = {} }: Props) {
  const { from = 0, to = 0, step = 0, points = [] } = history.data ?? {};
  const line = (name: string, metric: UsageMetric): Series => {
    const recent = (range.value === "hour" && live[metric]) || [];
    const past = points.map((one): [number, number] => [one.time * 1000, one[metric] ?? 0]);
    return { name, points: [...past.filter(([time]) => time < (recent[0]?.[0] ?? Infinity)), ...recent] };
  };
  const common = { marks, period: history.data && { from: from * 1000, to: to * 1000, gap: step * 3000 } };
  return (
    <>
      <div class="toolbar">
        <Segments label="Period" of={range} options={ranges} />
        {Boolean(marks?.length) && <small>Dotted lines mark events. Point at one to read it.</small>}
      </div>
      {history.error && !history.error.unreachable && <Notice tone="busy">{history.error.message}</Notice>}
      {"space" in limits ? (
        <Chart
          {...common}
          title="Space"
          series={[line("used", "space")]}
          format={size}
          least={2 ** 30}
          limit={limits.space}
        />
      ) : (
        <div class="tiles charts">
          <Chart
            {...common}
            title="CPU"
            series={[line("of one CPU", "cpu")]}
            format={(value) => percent(value / 1000)}
            least={100}
            limit={limits.cpu}
          />
          <Chart
            {...common}
            title="Memory"
            series={[line("used", "memory")]}
            format={size}
            least={2 ** 26}
            limit={limits.memory}
          />
          <Chart
            {...common}
            title="Network"
            series={[line("in", "network_received"), line("out", "network_sent")]}
            format={sizeRate}
            least={2 ** 12}
          />
          <Chart
            {...common}
            title="Disk I/O"
            series={[line("read", "disk_read"), line("written", "disk_written")]}
            format={sizeRate}
            least={2 ** 20}
          />
        </div>
      )}
    </>
  );
}

/** Of a member, or with `pool` of a pool on it. No member: the one that serves the page. */
export function HostUsage({ member, pool, ...props }: { member?: string; pool?: string } & Omit<Props, "history">) {
  return <UsageCharts {...props} history={useMeasured(useUsage(withQuery("/1.0/usage", { pool, target: member })))} />;
}
