import type { Pool, PoolResources } from "../../api/types";
import { inProject, path } from "../../api/urls";
import { ConfigEditor } from "../../editors/config";
import { keysOf } from "../../editors/keys";
import { poolChanges, poolEvents } from "../../live/lists";
import { useLive } from "../../live/query";
import { size } from "../../text/units";
import { Badge, Meter } from "../../widgets/basics";
import { project } from "../../widgets/router";
import { descriptionColumn, usedColumn } from "../columns";
import { defaultPool, missingInput, PoolFields } from "./pool_form";
import { defineView } from "./view";

const usual = ["size", "source"];

function Space({ name }: { name: string }) {
  const url = inProject(path`/1.0/storage-pools/${name}/resources`, project.value);
  const space = useLive<PoolResources>(url, poolChanges).data?.space;
  if (!space) return null;
  return <Meter label={`Space used in ${name}`} {...space} text={`${size(space.used)} of ${size(space.total)}`} />;
}

/** Only a pool with the status "Created" can report its space. */
const spaceOrStatus = ({ name, status }: Pool) =>
  status === "Created" ? <Space key="space" name={name} /> : <Badge key="status" text={status} />;

export const poolView = defineView<Pool>({
  columns: [
    { title: "Driver", value: ({ driver }) => driver, minor: true },
    { title: "Space", cell: spaceOrStatus },
    descriptionColumn,
    { ...usedColumn, minor: true },
  ],
  fields: {
    config: (of, { driver }) => <ConfigEditor of={of} keys={keysOf(`storage-${driver}`, "pool-conf")} usual={usual} />,
  },
  createFields: [],
  createInputs: (draft) => <PoolFields label="Driver" of={draft} allKeys />,
  incomplete: missingInput,
  initial: defaultPool,
  badge: (pool) => [<Badge key="driver" text={pool.driver} />, spaceOrStatus(pool)],
  changes: poolEvents,
});
