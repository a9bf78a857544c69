import { useSignal } from "@preact/signals";
import { Check, Trash2 } from "lucide-preact";
import type { Warning } from "../../api/types";
import { acknowledging, warningDeletion } from "../../changes/server";
import { about, useLive } from "../../live/query";
import { clustered, mayOnServer } from "../../live/session";
import { propose } from "../../review/review";
import type { Offered } from "../../widgets/actions";
import { Badge, Empty, Loaded, When } from "../../widgets/basics";
import { ThingLink } from "../../widgets/links";
import { Page } from "../../widgets/page";
import { type Column, Table } from "../../widgets/table";

export const useWarnings = (wanted = true) =>
  useLive<Warning[]>(wanted ? "/1.0/warnings?recursion=1" : undefined, about("warning"));

function actionsFor(warnings: Warning[]): Offered[] {
  if (!mayOnServer("can_edit") || warnings.length === 0) return [];
  const fresh = warnings.filter(({ status }) => status === "new");
  return [
    fresh.length > 0 && {
      label: "Acknowledge",
      icon: Check,
      run: () =>
        propose(
          "Acknowledge",
          fresh.map((one) => [acknowledging(one)]),
        ),
    },
    {
      label: "Delete",
      icon: Trash2,
      danger: true,
      run: () =>
        propose(
          "Delete",
          warnings.map((one) => [warningDeletion(one)]),
          { danger: true },
        ),
    },
  ];
}

const columns: Column<Warning>[] = [
  {
    title: "Warning",
    value: (one) => one.type,
    cell: (one) => (
      <>
        {one.type}
        <small>{one.last_message}</small>
      </>
    ),
    look: "wide",
  },
  {
    title: "Resource",
    cell: (one) => (
      <>
        {one.entity_url && <ThingLink url={one.entity_url} />} {clustered.value && `on ${one.location}`}
      </>
    ),
    minor: true,
  },
  {
    title: "Severity",
    value: (one) => ["low", "moderate", "high"].indexOf(one.severity),
    cell: (one) => <Badge text={one.severity} />,
    minor: true,
  },
  { title: "Status", value: (one) => one.status, cell: (one) => <Badge text={one.status} /> },
  { title: "Count", value: (one) => one.count, look: "number", minor: true },
  {
    title: "Last seen",
    value: (one) => Date.parse(one.last_seen_at),
    cell: (one) => <When time={one.last_seen_at} />,
    minor: true,
  },
];

export function WarningsPage() {
  const warnings = useWarnings();
  const selected = useSignal<ReadonlySet<string>>(new Set());
  return (
    <Page title="Warnings" actions={actionsFor((warnings.data ?? []).filter(({ uuid }) => selected.value.has(uuid)))}>
      <Loaded from={warnings}>
        {(rows) => (
          <Table
            label="Warnings"
            wraps
            rows={rows}
            columns={columns}
            keyOf={({ uuid }) => uuid}
            nameOf={({ type }) => type}
            firstOrder="-Last seen"
            selected={selected}
            actions={(one) => actionsFor([one])}
            empty={<Empty title="No warnings">The server has reported no problems.</Empty>}
          />
        )}
      </Loaded>
    </Page>
  );
}
