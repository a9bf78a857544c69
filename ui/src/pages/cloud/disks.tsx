import type { Cloud, CloudDisk } from "../../api/cloud";
import { percent, size, sizeRate } from "../../text/units";
import { Badge, Card, Empty, Meter } from "../../widgets/basics";
import { openDialog } from "../../widgets/dialog";
import { type Column, Table } from "../../widgets/table";
import { ReplaceDiskForm } from "./forms";

type Row = CloudDisk & { member: string; status: string };

const nameOf = ({ osd, path }: Row) => (osd < 0 ? path : `osd.${osd}`);

function stateOf({ state, problem, status }: Row): string {
  if (["Offline", "Maintenance", "Stopped", "Removed"].includes(status)) return status;
  return problem ? "failed" : state;
}

function Usage({ disk }: { disk: Row }) {
  const { used, size: total } = disk;
  return total > 0 ? (
    <Meter label={`Usage of ${nameOf(disk)}`} used={used} total={total} text={`${size(used)} of ${size(total)}`} />
  ) : null;
}

const columns: Column<Row>[] = [
  { title: "OSD", value: nameOf, look: "name" },
  { title: "Device", value: ({ member, path }) => `${member}:${path}`, look: "code" },
  { title: "State", value: stateOf, cell: (disk) => <Badge text={stateOf(disk)} /> },
  { title: "Used", value: (disk) => disk.used / (disk.size || 1), cell: (disk) => <Usage disk={disk} /> },
  {
    title: "Class",
    value: ({ device_class, encrypted }) => device_class + (encrypted ? " (encrypted)" : ""),
    minor: true,
  },
  {
    title: "SMART",
    value: ({ smart }) => smart,
    cell: ({ smart }) => (smart ? <Badge text={smart} /> : "Not reported"),
  },
  { title: "Wear", value: ({ wear }) => wear, cell: ({ wear }) => (wear < 0 ? "" : `${wear}%`), minor: true },
  { title: "Serial number", value: ({ serial }) => serial, look: "code", minor: true },
];

export function CephDisks({ cloud }: { cloud: Cloud }) {
  const rows = cloud.members.flatMap(({ name, status, disks }) =>
    disks.map((disk) => ({ ...disk, member: name, status })),
  );
  const replacing = (disk: Row) => ({
    label: "Replace",
    run: () => openDialog(<ReplaceDiskForm member={disk.member} old={nameOf(disk)} />),
  });
  return rows.length > 0 ? (
    <Card title="Ceph disks">
      <Table<Row>
        label="Ceph disks"
        rows={rows}
        columns={columns}
        keyOf={(disk) => (disk.osd < 0 ? `${disk.member}:${disk.path}` : nameOf(disk))}
        actions={(disk) => [replacing(disk)]}
        empty={<Empty title="No disks" />}
      />
    </Card>
  ) : null;
}

export function Recovery({ copies, pending, bytes_per_second: rate }: NonNullable<Cloud["recovery"]>) {
  const placed = Math.max(copies - pending, 0);
  const text = `${percent(placed / (copies || 1))} of the copies are in place, ${rate > 0 ? sizeRate(rate) : "waiting"}`;
  return <Meter label="Recovery" used={placed} total={copies} text={text} fullIsGood />;
}
