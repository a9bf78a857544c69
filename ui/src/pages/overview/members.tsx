import { useSignal } from "@preact/signals";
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

const membersShown = 8;

const urgency = (one: MemberSummary) =>
  one.status === "Online" ? Math.max(share(one.cpu), share(one.memory), share(diskOf(one))) : Number.MAX_VALUE;

/** A large cluster shows the members that are not online and the fullest ones, so that the rest of the page stays near. */
export function MemberUsage({ members }: { members: MemberSummary[] }) {
  const all = useSignal(false);
  const isCut = !all.value && members.length > membersShown;
  const rows = isCut ? members.toSorted((a, b) => urgency(b) - urgency(a)).slice(0, membersShown) : members;
  return (
    <>
      <Table label="Usage of the members" rows={rows} columns={columns} keyOf={({ name }) => name} empty={null} />
      {isCut && (
        <div class="toolbar">
          <span class="faint">These are the members that are not online, and the fullest ones.</span>
          <button
            type="button"
            onClick={() => {
              all.value = true;
            }}
          >
            Show all {members.length} members
          </button>
        </div>
      )}
    </>
  );
}
