import { useEffect } from "preact/hooks";
import type { Config, Lease, Network, NetworkState } from "../../api/types";
import { inProject, path, withQuery } from "../../api/urls";
import { typesOf } from "../../editors/keys";
import { useFigures } from "../../live/figures";
import { useInstances } from "../../live/instances";
import { locate } from "../../live/kinds";
import { useMeasured } from "../../live/overview";
import { about, useLive } from "../../live/query";
import { clustered, mayOnServer, networkHome } from "../../live/session";
import { size } from "../../text/units";
import { Badge, Card, Empty, Facts, Loaded } from "../../widgets/basics";
import { SelectField, TextField, type Value } from "../../widgets/fields";
import { project } from "../../widgets/router";
import { type Column, Table } from "../../widgets/table";
import { descriptionColumn, usedColumn } from "../columns";
import { addressesOf, runs, stateOf } from "../instances/facts";
import { NetworkDoctor } from "../network_doctor";
import { ExplainPacket } from "./network_acls";
import { NetworkConfig } from "./network_config";
import { OvnRouter } from "./network_ovn";
import { defineView } from "./view";

/** Only project default has networks on the host. */
const isOvnOnly = () => networkHome(project.value) !== "default";

function NetworkType({ of }: { of: Value<string> }) {
  return <SelectField label="Type" of={of} options={isOvnOnly() ? ["ovn"] : typesOf(locate("network").kind)} />;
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

function NetworkSummary({ network: { name, config, used_by } }: { network: Network }) {
  const state = useMeasured(
    useLive<NetworkState>(inProject(path`/1.0/networks/${name}/state`, project.value), about("network")),
  ).data;
  const family = (key: string) => {
    const address = config[`${key}.address`];
    if (!address || address === "none") return "off";
    return [address, config[`${key}.nat`] === "true" && "NAT", config[`${key}.dhcp`] !== "false" && "DHCP"]
      .filter(Boolean)
      .join(", ");
  };
  return (
    <div class="tiles">
      <Card title="Addressing">
        <Facts
          of={{
            IPv4: family("ipv4"),
            IPv6: family("ipv6"),
            "DNS domain": config["dns.domain"] ?? "lxd",
            ACLs: config["security.acls"] ?? "none",
          }}
        />
      </Card>
      <Card title="On this host">
        <Facts
          of={{
            State: state?.state,
            MTU: state?.mtu,
            Instances: used_by?.filter((url) => url.startsWith("/1.0/instances/")).length,
            Traffic:
              state?.counters && `${size(state.counters.bytes_received)} in, ${size(state.counters.bytes_sent)} out`,
          }}
        />
      </Card>
    </div>
  );
}

const doctorUrl = (network: string) =>
  inProject(withQuery("/1.0/network-doctor", { network }), networkHome(project.value));

const hasRouter = ({ type }: Network) => type === "bridge" || type === "ovn";

export const networkView = defineView<Network>({
  columns: [
    { title: "Type", value: ({ type, managed }) => (managed ? type : `${type}, unmanaged`) },
    { title: "IPv4", value: ({ config }) => config["ipv4.address"] ?? "", look: "code" },
    { title: "IPv6", value: ({ config }) => config["ipv6.address"] ?? "", look: "code", minor: true },
    descriptionColumn,
    { ...usedColumn, minor: true },
  ],
  unmanaged: "Show unmanaged host interfaces",
  fields: {
    name: (of) => <TextField label="Name" of={of} placeholder="e.g. net1" />,
    type: (of) => <NetworkType of={of} />,
    config: (of, { type, managed }) => <NetworkConfig of={of} type={type} isNew={!managed} />,
  },
  initial: () => ({ type: isOvnOnly() ? "ovn" : "bridge" }),
  tabs: (one, editor) => [
    one.type === "ovn" && ["Overview", () => <OvnRouter network={one} />],
    hasRouter(one) && [
      "Leases",
      () => (
        <>
          {one.type === "bridge" && <NetworkSummary network={one} />}
          <Leases name={one.name} />
        </>
      ),
    ],
    ["Configuration", () => editor()],
    hasRouter(one) && ["Explain ACLs", () => <ExplainPacket network={one.name} />],
    mayOnServer("can_view_warnings") && ["Doctor", () => <NetworkDoctor url={doctorUrl(one.name)} />],
  ],
  badge: ({ type }) => <Badge text={type} />,
  inherited: true,
  allProjects: true,
});
