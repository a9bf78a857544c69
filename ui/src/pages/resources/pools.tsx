import type { Pool, PoolResources } from "../../api/types";
import { inProject, path } from "../../api/urls";
import { ConfigEditor } from "../../editors/config";
import { keysOf } from "../../editors/keys";
import { poolChanges, poolEvents } from "../../live/lists";
import { useLive } from "../../live/query";
import { session } from "../../live/session";
import { size } from "../../text/units";
import { Badge, Meter } from "../../widgets/basics";
import { SelectField } from "../../widgets/fields";
import { project } from "../../widgets/router";
import { descriptionColumn, usedColumn } from "../columns";
import { defineView } from "./view";

export const storageDrivers = () =>
  session.value?.server.environment.storage_supported_drivers.map(({ Name }) => Name) ?? [];

const usual = ["size", "source"];

function Space({ name }: { name: string }) {
  const url = inProject(path`/1.0/storage-pools/${name}/resources`, project.value);
  const space = useLive<PoolResources>(url, poolChanges).data?.space;
  if (!space) return null;
  return <Meter label={`Space used in ${name}`} {...space} text={`${size(space.used)} of ${size(space.total)}`} />;
}

const driverOf = ({ driver, status }: Pool) => (status === "Created" ? driver : `${driver}, ${status.toLowerCase()}`);

export const poolView = defineView<Pool>({
  columns: [
    { title: "Driver", value: driverOf, minor: true },
    { title: "Space", cell: ({ name }) => <Space name={name} /> },
    descriptionColumn,
    { ...usedColumn, minor: true },
  ],
  fields: {
    driver: (of) => <SelectField label="Driver" of={of} options={storageDrivers()} />,
    config: (of, { driver }) => <ConfigEditor of={of} keys={keysOf(`storage-${driver}`, "pool-conf")} usual={usual} />,
  },
  initial: () => ({ driver: storageDrivers().includes("btrfs") ? "btrfs" : storageDrivers()[0] }),
  badge: ({ name, driver }) => [<Badge key="driver" text={driver} />, <Space key="space" name={name} />],
  changes: poolEvents,
});
