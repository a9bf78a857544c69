import { CalendarClock, History } from "lucide-preact";
import type { BackupStatus } from "../../api/overview";
import type { Instance } from "../../api/types";
import { instanceThing } from "../../changes/things";
import { keyOf } from "../../live/instance_set";
import { allProjects, useInstances } from "../../live/instances";
import { locate } from "../../live/kinds";
import { useBackupStatus } from "../../live/overview";
import { session } from "../../live/session";
import { moment, size } from "../../text/units";
import type { Offered } from "../../widgets/actions";
import { Empty, Loaded, When } from "../../widgets/basics";
import { openDialog } from "../../widgets/dialog";
import { Page, Tabs } from "../../widgets/page";
import { go, href, scope } from "../../widgets/router";
import { type Column, Table } from "../../widgets/table";
import { mayDo } from "../instances/actions";
import { backupAction, exportAction, snapshotAction } from "../kept";
import { ResourceList } from "../resources/page";
import { SnapshotScheduleForm, scheduleText } from "./schedule";

type Row = BackupStatus & { instance: Instance };

const tabOf = (row: Row, tab: string) => href(["instances", row.name, tab], row.project);

const last = (
  title: string,
  field: "last_snapshot_at" | "last_backup_at" | "last_job_at",
  minor = true,
): Column<Row> => ({
  title,
  value: (row) => moment(row[field]) ?? 0,
  cell: (row) => <When time={row[field]} never="never" />,
  minor,
});

const columns: Column<Row>[] = [
  {
    title: "Instance",
    value: ({ name }) => name,
    cell: (row) => (
      <a class="named" href={tabOf(row, "snapshots")}>
        {scope.value === allProjects ? keyOf(row) : row.name}
      </a>
    ),
  },
  last("Last snapshot", "last_snapshot_at", false),
  { title: "Snapshots", value: ({ snapshots }) => snapshots, look: "number", minor: true },
  {
    title: "Schedule",
    value: ({ instance }) => scheduleText(instance.expanded_config["snapshots.schedule"]),
    minor: true,
  },
  last("Last backup", "last_backup_at"),
  {
    title: "Backups",
    value: (row) => row.backups_size,
    cell: (row) => (row.backups > 0 ? `${row.backups}, ${size(row.backups_size)}` : "0"),
    look: "number",
    minor: true,
  },
  {
    ...last("Last backup job", "last_job_at"),
    cell: (row) => (
      <span title={row.jobs.join(", ")}>
        <When time={row.last_job_at} never={row.jobs.length > 0 ? "not yet" : "–"} />
      </span>
    ),
  },
];

function actionsFor(row: Row): Offered[] {
  const [thing, can] = [instanceThing(row), (entitlement: string) => mayDo(entitlement, row.instance)];
  return [
    can("can_manage_snapshots") && snapshotAction(thing),
    can("can_edit") && {
      label: "Schedule snapshots",
      icon: CalendarClock,
      run: () => openDialog(<SnapshotScheduleForm of={row.instance} />),
    },
    can("can_manage_backups") && backupAction(thing),
    can("can_manage_backups") && exportAction(thing),
    row.snapshots > 0 && { label: "Restore a snapshot", icon: History, run: () => go(tabOf(row, "snapshots")) },
    row.backups > 0 &&
      can("can_manage_backups") && { label: "Restore a backup", icon: History, run: () => go(tabOf(row, "backups")) },
  ];
}

function Coverage() {
  const instances = new Map(useInstances(scope.value).data?.map((one) => [keyOf(one), one]));
  const rowsOf = (all: BackupStatus[]) =>
    all.flatMap((one) => {
      const instance = instances.get(keyOf(one));
      return instance ? [{ ...one, instance }] : [];
    });
  return (
    <Loaded from={useBackupStatus(scope.value)}>
      {(all) => (
        <Table
          label="Snapshots and backups"
          rows={rowsOf(all)}
          columns={columns}
          keyOf={keyOf}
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
          ["By instance", () => <Coverage />],
          isAdministrator && ["Backup jobs", () => <ResourceList at={locate("backup_job")} />],
          isAdministrator && ["Replication jobs", () => <ResourceList at={locate("replication_job")} />],
        ]}
      />
    </Page>
  );
}
