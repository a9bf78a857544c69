import { useSignal } from "@preact/signals";
import type { Pool, PoolResources } from "../../api/types";
import { inProject, path } from "../../api/urls";
import { ConfigEditor } from "../../editors/config";
import { keysOf } from "../../editors/keys";
import { poolChanges, poolEvents } from "../../live/lists";
import { useOverview } from "../../live/overview";
import { useLive } from "../../live/query";
import { clustered, session } from "../../live/session";
import { size } from "../../text/units";
import { Badge, Card, Facts, Meter } from "../../widgets/basics";
import { CapacityMeter } from "../../widgets/capacity";
import { firstUnlessChosen, SelectField } from "../../widgets/fields";
import { targetOf } from "../../widgets/links";
import { project } from "../../widgets/router";
import { descriptionColumn, usedColumn } from "../columns";
import { HostUsage } from "../usage";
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

function PoolUsage({ pool }: { pool: Pool }) {
  const overview = useOverview().data;
  const space = overview?.pools.find(({ name }) => name === pool.name)?.space;
  const shares = (overview?.members ?? []).flatMap(({ name, pools }) =>
    pools.filter((one) => one.name === pool.name).map((one) => ({ member: name, ...one })),
  );
  const member = firstUnlessChosen(
    useSignal(""),
    shares.map((one) => one.member),
  );
  const users = (kind: string) => pool.used_by?.filter((url) => targetOf(url).kind === kind).length ?? 0;
  const perMember = clustered.value && shares.length > 0;
  return (
    <>
      <div class="tiles">
        <Card title="Space">
          <Facts
            of={{
              Total: space && <CapacityMeter label="Space of the pool" of={space} reserved />,
              ...(perMember &&
                Object.fromEntries(
                  shares.map((one) => [
                    `On ${one.member}`,
                    <CapacityMeter key={one.member} label={`Space on ${one.member}`} of={one.space} reserved />,
                  ]),
                )),
              Driver: pool.driver,
              Source: pool.config.source,
            }}
          />
        </Card>
        <Card title="Contents">
          <Facts
            of={{
              Instances: users("instance"),
              Volumes: users("volume"),
              Snapshots: users("snapshot"),
              Images: users("image"),
            }}
          />
        </Card>
      </div>
      {perMember && (
        <div class="adder">
          <SelectField label="Usage on member" of={member} options={shares.map((one) => one.member)} />
        </div>
      )}
      {session.value?.rights === "all" && pool.status === "Created" && (
        <HostUsage
          pool={pool.name}
          member={perMember ? member.value : undefined}
          limits={{ space: (shares.find((one) => one.member === member.value)?.space ?? space)?.total }}
        />
      )}
    </>
  );
}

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
  tabs: (pool, editor) => [
    ["Usage", () => <PoolUsage pool={pool} />],
    ["Configuration", () => editor()],
  ],
  createFields: [],
  createInputs: (draft) => <PoolFields label="Driver" of={draft} allKeys />,
  incomplete: missingInput,
  initial: defaultPool,
  badge: (pool) => [<Badge key="driver" text={pool.driver} />, spaceOrStatus(pool)],
  changes: poolEvents,
});
