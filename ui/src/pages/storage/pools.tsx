import { useSignal } from "@preact/signals";
import { Plus } from "lucide-preact";
import type { Config, Pool, PoolResources } from "../../api/types";
import { poolCreation } from "../../changes/resources";
import { poolThing, urlOf } from "../../changes/things";
import { ConfigEditor } from "../../editors/config";
import { keysOf } from "../../editors/keys";
import { Settings } from "../../editors/settings";
import { poolChanges, useMembers, usePools } from "../../live/lists";
import { useLive } from "../../live/query";
import { may, mayOnServer, session, withRights } from "../../live/session";
import { ReviewDialog } from "../../review/review";
import { deleteAction } from "../../review/usual_actions";
import { size } from "../../text/units";
import { Badge, Empty, Loaded, Meter } from "../../widgets/basics";
import { openDialog } from "../../widgets/dialog";
import { firstUnlessChosen, SelectField, TextField } from "../../widgets/fields";
import { UsedBy } from "../../widgets/links";
import { Page, Tabs } from "../../widgets/page";
import { href, project } from "../../widgets/router";
import { type Column, Table } from "../../widgets/table";
import { descriptionColumn, nameColumn, usedColumn } from "../columns";

export const storageDrivers = () =>
  session.value?.server.environment.storage_supported_drivers.map(({ Name }) => Name) ?? [];

const usual = ["size", "source"];

function CreateForm() {
  const [name, config] = [useSignal(""), useSignal<Config>({})];
  const driver = firstUnlessChosen(useSignal("btrfs"), storageDrivers());
  const members = (useMembers().data ?? []).map(({ server_name }) => server_name);
  const typed = name.value.trim();
  return (
    <ReviewDialog
      title="Create storage pool"
      verb="Create"
      jobs={typed ? [poolCreation(typed, driver.value, config.value, members)] : "Enter the name."}
    >
      <div class="row">
        <TextField label="Name" of={name} />
        <SelectField label="Driver" of={driver} options={storageDrivers()} />
      </div>
      <ConfigEditor of={config} keys={keysOf(`storage-${driver.value}`, "pool-conf")} usual={usual} />
    </ReviewDialog>
  );
}

function Room({ name }: { name: string }) {
  const space = useLive<PoolResources>(urlOf(poolThing(name, project.value), "/resources"), poolChanges).data?.space;
  return space ? (
    <Meter label={`Space used in ${name}`} {...space} text={`${size(space.used)} of ${size(space.total)}`} />
  ) : null;
}

const actionsFor = (pool: Pool, then?: string) => [
  may("can_delete", "storage_pool", pool) && deleteAction(poolThing(pool.name), then),
];

const columns: Column<Pool>[] = [
  nameColumn(({ name }) => ["pools", name]),
  {
    title: "Driver",
    value: ({ driver, status }) => (status === "Created" ? driver : `${driver}, ${status.toLowerCase()}`),
    minor: true,
  },
  { title: "Space", cell: ({ name }) => <Room name={name} /> },
  descriptionColumn,
  { ...usedColumn, minor: true },
];

export function PoolsPage() {
  const create = { label: "Create pool", icon: Plus, primary: true, run: () => openDialog(<CreateForm />) };
  return (
    <Page title="Storage pools" actions={[mayOnServer("can_create_storage_pools") && create]}>
      <Loaded from={usePools(project.value)}>
        {(rows) => (
          <Table
            label="Storage pools"
            rows={rows}
            keyOf={({ name }) => name}
            columns={columns}
            actions={actionsFor}
            empty={<Empty title="No storage pools" />}
          />
        )}
      </Loaded>
    </Page>
  );
}

export function PoolPage({ name }: { name: string }) {
  const query = useLive<Pool>(withRights(urlOf(poolThing(name, project.value)), "storage_pool"), poolChanges);
  const beside = query.data && (
    <>
      <Badge text={query.data.driver} />
      <Room name={name} />
    </>
  );
  return (
    <Page
      title={name}
      within={["pools", "Storage pools"]}
      beside={beside}
      actions={query.data && actionsFor(query.data, href(["pools"]))}
    >
      <Loaded from={query}>
        {(one) => (
          <Tabs
            at={["pools", name]}
            of={[
              ["Used by", () => <UsedBy urls={one.used_by} />],
              [
                "Configuration",
                () => (
                  <Settings
                    thing={poolThing(name)}
                    query={query}
                    keys={keysOf(`storage-${one.driver}`, "pool-conf")}
                    usual={usual}
                    mayEdit={may("can_edit", "storage_pool", one)}
                  />
                ),
              ],
            ]}
          />
        )}
      </Loaded>
    </Page>
  );
}
