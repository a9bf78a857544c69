import { useEffect } from "preact/hooks";
import type { Config, Lease, Network } from "../../api/types";
import { inProject, path, withQuery } from "../../api/urls";
import { ConfigEditor } from "../../editors/config";
import { keysOf } from "../../editors/keys";
import { useFigures } from "../../live/figures";
import { useInstances } from "../../live/instances";
import { useNetworks } from "../../live/lists";
import { about, useLive } from "../../live/query";
import { clustered, mayOnServer } from "../../live/session";
import { Badge, Empty, Loaded } from "../../widgets/basics";
import type { Value } from "../../widgets/fields";
import { project } from "../../widgets/router";
import { type Column, Table } from "../../widgets/table";
import { descriptionColumn, usedColumn } from "../columns";
import { addressesOf, runs, stateOf } from "../instances/facts";
import { NetworkDoctor } from "../network_doctor";
import { ExplainPacket } from "./network_acls";
import { defineView } from "./view";

const usual = ["ipv4.address", "ipv4.nat", "ipv6.address", "parent", "vlan"];

function NetworkConfig({ of, type }: { of: Value<Config>; type?: string }) {
  const parent = (useNetworks(project.value).data ?? []).map(({ name }) => name);
  return <ConfigEditor of={of} keys={keysOf(`network-${type}`)} usual={usual} suggestions={{ parent }} />;
}

const leaseColumns: Column<Lease>[] = [
  { title: "Hostname", value: (one) => one.hostname },
  { title: "Address", value: (one) => one.address, look: "code" },
  { title: "MAC address", value: (one) => one.hwaddr, look: "code", minor: true },
  { title: "Type", value: (one) => one.type, minor: true },
];
const memberColumn: Column<Lease> = { title: "Member", value: (one) => one.location, minor: true };

/** A new lease has no event. The leases are read again when an address appears in the metrics of a guest. */
function Leases({ name }: { name: string }) {
  const url = inProject(path`/1.0/networks/${name}/leases`, project.value);
  const leases = useLive<Lease[]>(url, about("instance", "network"));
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

export const networkView = defineView<Network>({
  columns: [
    { title: "Type", value: ({ type, managed }) => (managed ? type : `${type}, unmanaged`) },
    { title: "IPv4", value: ({ config }) => config["ipv4.address"] ?? "", look: "code" },
    { title: "IPv6", value: ({ config }) => config["ipv6.address"] ?? "", look: "code", minor: true },
    descriptionColumn,
    { ...usedColumn, minor: true },
  ],
  unmanaged: "Show unmanaged host interfaces",
  fields: { config: (of, { type }) => <NetworkConfig of={of} type={type} /> },
  initial: () => ({ type: "bridge" }),
  tabs: ({ name, type }, editor) => [
    type === "bridge" && ["Leases", () => <Leases name={name} />],
    ["Configuration", () => editor()],
    type === "bridge" && ["Explain ACLs", () => <ExplainPacket network={name} />],
    mayOnServer("can_view_warnings") && [
      "Doctor",
      () => <NetworkDoctor url={withQuery("/1.0/network-doctor", { network: name })} />,
    ],
  ],
  badge: ({ type }) => <Badge text={type} />,
  inherited: true,
});
