import type { MemberSummary } from "../../api/overview";
import { Badge } from "../../widgets/basics";
import { CapacityMeter, cpuText, sumOf } from "../../widgets/capacity";
import { href } from "../../widgets/router";
import { type Column, Table } from "../../widgets/table";

const share = ({ used, total }: { used: number; total: number }) => used / (total || 1);
const diskOf = ({ pools }: MemberSummary) => sumOf(pools.map(({ space }) => space));

const columns: Column<MemberSummary>[] = [
  {
    title: "Member",
    value: ({ name }) => name,
    cell: ({ name }) => (
      <a class="named" href={href(["cluster", "members", name])}>
        {name}
      </a>
    ),
  },
  { title: "Status", value: ({ status }) => status, cell: ({ status }) => <Badge text={status} /> },
  {
    title: "Running",
    value: ({ instances }) => instances.running,
    cell: ({ instances }) => `${instances.running} of ${instances.total}`,
    look: "number",
  },
  {
    title: "CPU load",
    value: ({ cpu }) => share(cpu),
    cell: ({ name, cpu }) => <CapacityMeter label={`CPU load of ${name}`} of={cpu} format={cpuText} />,
    minor: true,
  },
  {
    title: "Memory",
    value: ({ memory }) => share(memory),
    cell: ({ name, memory }) => <CapacityMeter label={`Memory of ${name}`} of={memory} />,
    minor: true,
  },
  {
    title: "Local pools",
    value: (one) => share(diskOf(one)),
    cell: (one) => <CapacityMeter label={`Pools of ${one.name}`} of={diskOf(one)} />,
    minor: true,
  },
];

export function MemberUsage({ members }: { members: MemberSummary[] }) {
  return (
    <Table label="Usage of the members" rows={members} columns={columns} keyOf={({ name }) => name} empty={null} />
  );
}
