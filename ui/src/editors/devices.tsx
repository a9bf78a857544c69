import { useSignal } from "@preact/signals";
import { Plus } from "lucide-preact";
import type { Config, Devices, Network } from "../api/types";
import { useNetworks, usePools, useVolumes } from "../live/lists";
import { byText } from "../text/units";
import { Actions } from "../widgets/actions";
import { Card } from "../widgets/basics";
import { bound, SelectField, TextField, type Value } from "../widgets/fields";
import { type Column, Table } from "../widgets/table";
import { ConfigEditor } from "./config";
import { keysOf } from "./keys";

/** What can be added: its words, the name that is proposed, and how the device begins. */
const kinds: [label: string, name: string, begins: Config][] = [
  ["Network interface (NIC)", "eth", { type: "nic" }],
  ["Disk: a volume, or a host directory", "disk", { type: "disk" }],
  ["Proxy (port forward)", "port", { type: "proxy" }],
  ["GPU", "gpu", { type: "gpu" }],
  ["USB device", "usb", { type: "usb" }],
  ["PCI device", "pci", { type: "pci" }],
  ["TPM", "tpm", { type: "tpm" }],
  ["Character device", "char", { type: "unix-char" }],
  ["Block device", "block", { type: "unix-block" }],
  ["Hot-plugged device", "plug", { type: "unix-hotplug" }],
];

const usualOptions: Record<string, string[]> = {
  nic: ["network", "name", "ipv4.address"],
  disk: ["pool", "source", "path", "size"],
  proxy: ["listen", "connect"],
  usb: ["vendorid", "productid"],
  "unix-char": ["source", "path"],
  "unix-block": ["source", "path"],
  "unix-hotplug": ["vendorid", "productid"],
  tpm: ["path"],
  pci: ["address"],
};

// The server's help calls some kinds by other names than their configuration does.
function entityOf(device: Config, networks: Network[]): string {
  const isOvn = networks.some(({ name, type }) => name === device.network && type === "ovn");
  const { type = "", nictype = isOvn ? "ovn" : "bridged" } = device;
  return `device-${{ nic: `nic-${nictype}`, usb: "unix-usb", gpu: "gpu-physical" }[type] ?? type}`;
}

function useSuggestions(project: string, networks: Network[]): Record<string, string[]> {
  const names = (things: { name: string }[] = []) => things.map(({ name }) => name);
  return {
    network: names(networks.filter(({ managed }) => managed)),
    parent: names(networks.filter(({ type }) => type !== "ovn")),
    pool: names(usePools(project).data),
    source: names(useVolumes(project).data),
    nictype: ["bridged", "macvlan", "routed", "ipvlan", "p2p", "physical", "sriov"],
    gputype: ["physical", "mdev", "sriov"],
    listen: ["tcp:0.0.0.0:8080"],
    connect: ["tcp:127.0.0.1:80"],
  };
}

export function freeName(beginning: string, taken: Devices): string {
  let number = 0;
  while (Object.hasOwn(taken, beginning + number)) number++;
  return beginning + number;
}

function Adder({ taken, add }: { taken: Devices; add: (name: string, device: Config) => void }) {
  const [kind, name] = [useSignal("Network interface (NIC)"), useSignal("")];
  const [, beginning = "", device = {}] = kinds.find(([label]) => label === kind.value) ?? [];
  const chosen = name.value.trim() || freeName(beginning, taken);
  const addIt = () => {
    add(chosen, device);
    name.value = "";
  };
  return (
    <div class="adder">
      <SelectField label="New device" of={kind} options={kinds.map(([label]) => label)} />
      <TextField label="Device name" of={name} placeholder={chosen} />
      <button type="button" onClick={addIt} disabled={Object.hasOwn(taken, chosen)}>
        <Plus /> Add device
      </button>
    </div>
  );
}

const summaryOf = ({ type: _, ...options }: Config) =>
  Object.entries(options)
    .map(([key, value]) => `${key}=${value}`)
    .join(" ");

interface Props {
  of: Value<Devices>;
  /** What profiles give. An own device of the same name takes the place of such a one. */
  inherited?: Devices;
  /** The profile that each of these comes from. */
  sources?: Config;
  project: string;
}

export function DevicesEditor({ of, inherited = {}, sources = {}, project }: Props) {
  const networks = useNetworks(project).data ?? [];
  const volumes = useVolumes(project).data ?? [];
  const suggestions = useSuggestions(project, networks);
  const opened = useSignal<string[]>([]);
  const all = { ...inherited, ...of.value };
  const isOwn = (name: string) => Object.hasOwn(of.value, name);
  const put = (name: string, device: Config | undefined) => {
    const { [name]: _, ...others } = of.value;
    of.value = device ? { ...others, [name]: device } : others;
  };
  const open = (name: string, device: Config) => {
    put(name, device);
    opened.value = [...new Set([...opened.value, name])];
  };
  /** A volume is found by its pool. */
  const withPool = (device: Config): Config => {
    const named = device.source?.split("/")[0]; // VOLUME or VOLUME/PATH
    const volume = device.type === "disk" && !device.pool && volumes.find(({ name }) => name === named);
    return volume ? { ...device, pool: volume.pool } : device;
  };
  const actions = (name: string, device: Config) =>
    isOwn(name)
      ? [
          device.type !== "none" && { label: "Edit", run: () => open(name, device) },
          { label: "Remove", danger: true, run: () => put(name, undefined) },
        ]
      : [
          { label: "Override", run: () => open(name, device) },
          device.path !== "/" && { label: "Hide", run: () => put(name, { type: "none" }) },
        ];
  const columns: Column<[string, Config]>[] = [
    { title: "Name", value: ([name]) => name },
    { title: "Type", value: ([, { type = "" }]) => (type === "none" ? "hidden" : type), minor: true },
    {
      title: "Settings",
      cell: ([, device]) => <code title={summaryOf(device)}>{summaryOf(device)}</code>,
      look: "wide",
      minor: true,
    },
    { title: "From", value: ([name]) => (isOwn(name) ? "" : `profile ${sources[name] ?? ""}`), minor: true },
    { title: "Change", cell: ([name, device]) => <Actions of={actions(name, device)} />, look: "buttons" },
  ];
  const editor = ([name, { type = "", ...options }]: [string, Config]) => (
    <Card key={name} title={`${name} (${type})`}>
      <ConfigEditor
        of={bound(options, (changed) =>
          put(name, changed.source === options.source ? { ...changed, type } : withPool({ ...changed, type })),
        )}
        keys={keysOf(entityOf({ type, ...options }, networks))}
        usual={usualOptions[type]}
        suggestions={suggestions}
      />
    </Card>
  );
  return (
    <>
      <Table label="Devices" rows={Object.entries(all)} columns={columns} keyOf={([name]) => name} empty={null} />
      {Object.entries(of.value)
        .filter(([name, { type }]) => opened.value.includes(name) && type !== "none")
        .sort(([a], [b]) => byText(a, b))
        .map(editor)}
      <Adder taken={all} add={open} />
    </>
  );
}
