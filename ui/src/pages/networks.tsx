import { useSignal } from "@preact/signals";
import { Plus } from "lucide-preact";
import { useEffect } from "preact/hooks";
import type { Config, Lease, Network } from "../api/types";
import { networkCreation } from "../changes/resources";
import { networkThing, urlOf } from "../changes/things";
import { ConfigEditor } from "../editors/config";
import { keysOf, kindsOf } from "../editors/keys";
import { Settings } from "../editors/settings";
import { useFigures } from "../live/figures";
import { useInstances } from "../live/instances";
import { networkChanges, useMembers, useNetworks } from "../live/lists";
import { about, useLive } from "../live/query";
import { clustered, may, mayInProject, withRights } from "../live/session";
import { ReviewDialog } from "../review/review";
import { deleteAction, renameAction } from "../review/usual_actions";
import { Badge, Empty, Loaded } from "../widgets/basics";
import { openDialog } from "../widgets/dialog";
import { CheckField, SelectField, TextField } from "../widgets/fields";
import { UsedBy } from "../widgets/links";
import { Page, Tabs, useFollowRename } from "../widgets/page";
import { go, href, project } from "../widgets/router";
import { type Column, Table } from "../widgets/table";
import { descriptionColumn, nameColumn, usedColumn } from "./columns";
import { addressesOf, runs, stateOf } from "./instances/facts";

const usual = ["ipv4.address", "ipv4.nat", "ipv6.address", "parent", "vlan"];

function CreateForm() {
  const [name, type, config] = [useSignal(""), useSignal("bridge"), useSignal<Config>({})];
  const members = (useMembers().data ?? []).map(({ server_name }) => server_name);
  const parent = (useNetworks(project.value).data ?? []).map((one) => one.name);
  const typed = name.value.trim();
  const jobs = typed ? [networkCreation(project.value, typed, type.value, config.value, members)] : "Give it a name.";
  return (
    <ReviewDialog
      title="Create network"
      verb="Create"
      jobs={jobs}
      onDone={(watched) => watched && go(href(["networks", typed]))}
    >
      <div class="row">
        <TextField label="Name" of={name} />
        <SelectField label="Type" of={type} options={kindsOf("network-")} />
      </div>
      <ConfigEditor of={config} keys={keysOf(`network-${type.value}`)} usual={usual} suggestions={{ parent }} />
    </ReviewDialog>
  );
}

function actionsFor(network: Network, then?: string) {
  const thing = networkThing(network.name, project.value);
  return network.managed
    ? [
        may("can_edit", "network", network) && renameAction(thing),
        may("can_delete", "network", network) && deleteAction(thing, then),
      ]
    : [];
}

const named = nameColumn<Network>(({ name }) => ["networks", name]);
const columns: Column<Network>[] = [
  { ...named, cell: (one) => (one.managed ? named.cell?.(one) : one.name) },
  { title: "Type", value: ({ type, managed }) => (managed ? type : `${type}, the host's`) },
  { title: "IPv4", value: ({ config }) => config["ipv4.address"] ?? "", look: "code" },
  { title: "IPv6", value: ({ config }) => config["ipv6.address"] ?? "", look: "code", minor: true },
  descriptionColumn,
  { ...usedColumn, minor: true },
];

export function NetworksPage() {
  const all = useSignal(false);
  const create = { label: "Create network", icon: Plus, primary: true, run: () => openDialog(<CreateForm />) };
  return (
    <Page title="Networks" actions={[mayInProject("can_create_networks", project.value) && create]}>
      <div class="toolbar">
        <CheckField label="Show the host's own interfaces" of={all} />
      </div>
      <Loaded from={useNetworks(project.value)}>
        {(rows) => (
          <Table
            label="Networks"
            rows={rows.filter(({ managed }) => managed || all.value)}
            keyOf={({ name }) => name}
            columns={columns}
            actions={actionsFor}
            empty={<Empty title="No networks" />}
          />
        )}
      </Loaded>
    </Page>
  );
}

const leaseColumns: Column<Lease>[] = [
  { title: "Host", value: (one) => one.hostname },
  { title: "Address", value: (one) => one.address, look: "code" },
  { title: "Hardware address", value: (one) => one.hwaddr, look: "code", minor: true },
  { title: "Kind", value: (one) => one.type, minor: true },
];
const memberColumn: Column<Lease> = { title: "Member", value: (one) => one.location, minor: true };

/** No event tells that a guest has taken a lease. Its address shows in its figures, and then the leases are read. */
function Leases({ name }: { name: string }) {
  const leases = useLive<Lease[]>(urlOf(networkThing(name, project.value), "/leases"), about("instance", "network"));
  const isThere = ({ network, parent }: Config) => network === name || parent === name;
  const guests = (useInstances(project.value).data ?? []).filter(
    (one) => runs(one) && Object.values(one.expanded_devices).some(isThere),
  );
  useFigures({ instances: guests.map(({ project, name }) => ({ project, name })) });
  const addresses = guests.flatMap((one) => [addressesOf(stateOf(one), "inet"), addressesOf(stateOf(one), "inet6")]);
  useEffect(() => leases.renew(), [String(addresses)]);
  return (
    <Loaded from={leases}>
      {(rows) => (
        <Table
          label="Leases"
          rows={rows}
          keyOf={({ address, hwaddr }) => `${address} ${hwaddr}`}
          columns={clustered.value ? [...leaseColumns, memberColumn] : leaseColumns}
          empty={<Empty title="No leases" />}
        />
      )}
    </Loaded>
  );
}

export function NetworkPage({ name }: { name: string }) {
  const thing = networkThing(name, project.value);
  const query = useLive<Network>(withRights(urlOf(thing), "network"), networkChanges);
  useFollowRename("network", name, undefined);
  return (
    <Page
      title={name}
      within={["networks", "Networks"]}
      beside={query.data && <Badge text={query.data.type} />}
      actions={query.data && actionsFor(query.data, href(["networks"]))}
    >
      <Loaded from={query}>
        {(one) => (
          <Tabs
            at={["networks", name]}
            of={[
              one.type === "bridge" && one.managed && ["Leases", () => <Leases name={name} />],
              one.managed && [
                "Configuration",
                () => (
                  <Settings
                    thing={thing}
                    query={query}
                    keys={keysOf(`network-${one.type}`)}
                    usual={usual}
                    mayEdit={may("can_edit", "network", one)}
                  />
                ),
              ],
              ["Used by", () => <UsedBy urls={one.used_by} />],
            ]}
          />
        )}
      </Loaded>
    </Page>
  );
}
