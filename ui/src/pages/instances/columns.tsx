import type { Instance } from "../../api/types";
import { percent, size } from "../../text/units";
import { Badge, When } from "../../widgets/basics";
import { href } from "../../widgets/router";
import type { Column } from "../../widgets/table";
import { addressesOf, measuresOf, processorUse, rootDisk, stateOf, TypeIcon, typeText } from "./facts";

/** A cell of its own, so that new figures make nothing else anew. */
function Measured({ of, show }: { of: Instance; show: (instance: Instance) => string | undefined }) {
  const text = show(of);
  return <span title={text}>{text}</span>;
}

const measured = (
  title: string,
  show: (instance: Instance) => string | undefined,
  look: "number" | "code",
): Column<Instance> => ({
  title,
  cell: (one) => <Measured of={one} show={show} />,
  look,
  minor: true,
});

const shown = (value: number | undefined, format: (value: number) => string) =>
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
      <a class="named" href={href(["instances", one.name], one.project)}>
        <TypeIcon of={one} />
        {one.name}
      </a>
    ),
  },
  { title: "Status", value: (one) => one.status, cell: (one) => <Badge text={one.status} /> },
  text("Project", (one) => one.project),
  text("Member", (one) => one.location),
  text("Type", typeText),
  measured("IPv4", (one) => addressesOf(stateOf(one), "inet").join(" "), "code"),
  measured("IPv6", (one) => addressesOf(stateOf(one), "inet6").join(" "), "code"),
  measured("CPU", (one) => shown(processorUse(measuresOf(one).slice(-2))[0]?.[1], percent), "number"),
  measured("Memory", (one) => shown(stateOf(one)?.memory.usage, size), "number"),
  measured("Processes", (one) => shown(stateOf(one)?.processes, String), "number"),
  { ...text("Image", (one) => one.config["image.description"] ?? ""), look: "wide" },
  { ...text("Description", (one) => one.description), look: "wide" },
  text("Profiles", (one) => one.profiles.join(", ")),
  text("Pool", (one) => rootDisk(one.expanded_devices)?.[1].pool ?? ""),
  time("Created", "created_at"),
  time("Last started", "last_used_at"),
];

export const usualColumns = ["Status", "Project", "Member", "IPv4", "CPU", "Memory", "Image", "Created"];
