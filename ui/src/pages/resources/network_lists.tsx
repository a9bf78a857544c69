import { inProject, path } from "../../api/urls";
import { type Row, type RowField, RowsEditor } from "../../editors/rows";
import { useInstances } from "../../live/instances";
import { about, useLive } from "../../live/query";
import { networkHome } from "../../live/session";
import { Badge, Empty, Loaded } from "../../widgets/basics";
import type { Value } from "../../widgets/fields";
import { project } from "../../widgets/router";
import { type Column, Table } from "../../widgets/table";
import { defineView } from "./view";

// The views of forwards, load balancers and zone records.

const listenFields: RowField[] = [
  { name: "protocol", options: ["tcp", "udp"] },
  { name: "listen_port", placeholder: "e.g. 80,8000-8010" },
];
const description: RowField = { name: "description" };

/** The project's instances on this network: PROJECT/NAME if the network belongs to another project. */
function useTargetNames(network?: string): string[] {
  const prefix = networkHome(project.value) === project.value ? "" : `${project.value}/`;
  return (useInstances(project.value).data ?? [])
    .filter((one) => Object.values(one.expanded_devices).some((nic) => (nic.network ?? nic.parent) === network))
    .map(({ name }) => prefix + name);
}

/** Rows that have a target. `first`: the fields before it. */
function TargetRows(props: {
  noun: string;
  of: Value<Row[] | null>;
  network?: string;
  first: RowField[];
  initial: Row;
}) {
  const { network, first, ...editor } = props;
  const target: RowField[] = [
    {
      name: "target_address",
      help: "An IP address, or an instance as NAME or PROJECT/NAME",
      suggestions: useTargetNames(network),
    },
    { name: "target_port", placeholder: "the listen port" },
  ];
  return <RowsEditor {...editor} fields={[...first, ...target, description]} />;
}

export const forwardView = defineView<{ ports: Row[] | null }>({
  hint: "A forward sends the traffic for an external address to instances.",
  fields: {
    ports: (of, _, [network]) => (
      <TargetRows noun="port" of={of} network={network} first={listenFields} initial={{ protocol: "tcp" }} />
    ),
  },
  inherited: true,
});

interface BalancerState {
  backend_health: Record<string, { address: string; ports: { protocol: string; port: number; status: string }[] }>;
}
type Health = Record<"backend" | "address" | "port" | "status", string>;

const healthColumns: Column<Health>[] = [
  { title: "Backend", value: ({ backend }) => backend },
  { title: "Address", value: ({ address }) => address, look: "code", minor: true },
  { title: "Port", value: ({ port }) => port, look: "code" },
  { title: "Status", value: ({ status }) => status, cell: ({ status }) => <Badge text={status} /> },
];

const healthRows = ({ backend_health }: BalancerState): Health[] =>
  Object.entries(backend_health).flatMap(([backend, { address, ports }]) =>
    ports.map(({ protocol, port, status }) => ({ backend, address, port: `${protocol}/${port}`, status })),
  );

function BackendHealth({ names: [network = "", address = ""] }: { names: string[] }) {
  const url = inProject(path`/1.0/networks/${network}/load-balancers/${address}/state`, project.value);
  return (
    <Loaded from={useLive<BalancerState>(url, about("network-load-balancer"))}>
      {(state) => (
        <Table
          label="Backends"
          rows={healthRows(state)}
          keyOf={({ backend, port }) => `${backend} ${port}`}
          columns={healthColumns}
          empty={<Empty title="No port has a backend" />}
        />
      )}
    </Loaded>
  );
}

export const balancerView = defineView<{ backends: Row[] | null; ports: Row[] | null }>({
  hint: "A load balancer distributes the connections to an external address among healthy instances.",
  fields: {
    backends: (of, _, [network]) => (
      <TargetRows noun="backend" of={of} network={network} first={[{ name: "name" }]} initial={{}} />
    ),
    ports: (of, { backends }) => {
      const targets = {
        name: "target_backend",
        label: "Backends",
        many: backends?.map(({ name = "" }) => String(name)) ?? [],
      };
      return (
        <RowsEditor
          noun="port"
          of={of}
          fields={[...listenFields, targets, description]}
          initial={{ protocol: "tcp" }}
        />
      );
    },
  },
  tabs: (_, editor, names) => [
    ["Configuration", () => editor()],
    ["Health", () => <BackendHealth names={names} />],
  ],
  inherited: true,
});

const entryFields: RowField[] = [
  { name: "type", placeholder: "A, AAAA, CNAME, MX, TXT" },
  { name: "value" },
  { name: "ttl", label: "TTL in seconds (0: default)", integer: true },
];

export const recordView = defineView<{ entries: Row[] | null }>({
  hint: "The zone has the names of instances without records. A record adds another name.",
  fields: { entries: (of) => <RowsEditor noun="entry" of={of} fields={entryFields} initial={{ type: "A" }} /> },
  inherited: true,
});
