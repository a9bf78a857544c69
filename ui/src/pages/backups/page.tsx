import { CalendarClock, History } from "lucide-preact";
import type { BackupStatus } from "../../api/overview";
import type { Instance } from "../../api/types";
import { instanceThing } from "../../changes/things";
import { keyOf } from "../../live/instance_set";
import { allProjects, useInstances } from "../../live/instances";
import { locate } from "../../live/kinds";
import { useBackupStatus, useMeasured } from "../../live/overview";
import { session } from "../../live/session";
import { moment } from "../../text/units";
import type { Offered } from "../../widgets/actions";
import { Badge, Empty, Loaded, When } from "../../widgets/basics";
import { openDialog } from "../../widgets/dialog";
import { Page, Tabs } from "../../widgets/page";
import { go, href, scope } from "../../widgets/router";
import { type Column, Table } from "../../widgets/table";
import { mayDo } from "../instances/actions";
import { backupAction, exportAction, snapshotAction } from "../kept";
import { ResourceList } from "../resources/page";
import { SnapshotScheduleForm, scheduleText } from "./schedule";

type Row = BackupStatus & { instance?: Instance };

const tabOf = (row: Row, tab: string) => href(["instances", row.name, tab], row.project);

const last = (
  title: string,
  field: "last_snapshot_at" | "last_job_at" | "last_replica_at" | "last_test_at",
): Column<Row> => ({
  title,
  value: (row) => moment(row[field]) ?? 0,
  cell: (row) => <When time={row[field]} never="never" />,
  minor: true,
});

const nameOf = ({ pool, name }: Row) => (pool ? `${pool}/${name}` : name);
const rowKey = (row: Row) => `${row.project}/${nameOf(row)}`;

const columns: Column<Row>[] = [
  {
    title: "Instance or volume",
    value: nameOf,
    cell: (row) => {
      const name = scope.value === allProjects ? rowKey(row) : nameOf(row);
      return row.instance ? (
        <a class="named" href={tabOf(row, "backups")}>
          {name}
        </a>
      ) : (
        name
      );
    },
  },
  {
    title: "State",
    value: ({ state }) => state,
    cell: ({ state, jobs, replicas }) => (
      <span title={[...jobs, ...replicas].join(", ")}>
        <Badge text={state === "ok" ? "protected" : state} />
      </span>
    ),
  },
  last("Last backup", "last_job_at"),
  last("Last replica", "last_replica_at"),
  last("Last test restore", "last_test_at"),
  last("Last snapshot", "last_snapshot_at"),
  {
    title: "Snapshot schedule",
    value: ({ instance }) => (instance ? scheduleText(instance.expanded_config["snapshots.schedule"]) : ""),
    minor: true,
  },
  { title: "Not covered", value: ({ uncovered }) => uncovered.join(", "), minor: true },
];

function actionsFor(row: Row): Offered[] {
  const { instance } = row;
  if (!instance) return [];
  const [thing, can] = [instanceThing(row), (entitlement: string) => mayDo(entitlement, instance)];
  return [
    can("can_manage_snapshots") && snapshotAction(thing),
    can("can_edit") && {
      label: "Schedule snapshots",
      icon: CalendarClock,
      run: () => openDialog(<SnapshotScheduleForm of={instance} />),
    },
    can("can_manage_backups") && backupAction(thing),
    can("can_manage_backups") && exportAction(thing),
    row.snapshots > 0 && { label: "Restore a snapshot", icon: History, run: () => go(tabOf(row, "snapshots")) },
    can("can_manage_backups") && { label: "Restore a backup", icon: History, run: () => go(tabOf(row, "backups")) },
  ];
}

function Coverage() {
  const instances = new Map(useInstances(scope.value).data?.map((one) => [keyOf(one), one]));
  const rowsOf = (all: BackupStatus[]) =>
    all.map((one): Row => ({ ...one, instance: one.pool ? undefined : instances.get(keyOf(one)) }));
  return (
    <Loaded from={useMeasured(useBackupStatus(scope.value, true))}>
      {(all) => (
        <Table
          label="Snapshots and backups"
          rows={rowsOf(all)}
          columns={columns}
          keyOf={rowKey}
          nameOf={({ name }) => name}
          actions={actionsFor}
          empty={<Empty title="No instances" />}
        />
      )}
    </Loaded>
  );
}

export function BackupsPage() {
  const isAdministrator = session.value?.rights === "all";
  return (
    <Page title="Backups">
      <Tabs
        at={["backups"]}
        of={[
          ["Status", () => <Coverage />],
          isAdministrator && ["Backup jobs", () => <ResourceList at={locate("backup_job")} />],
          isAdministrator && ["Replication jobs", () => <ResourceList at={locate("replication_job")} />],
        ]}
      />
    </Page>
  );
}
