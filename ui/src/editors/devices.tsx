import { useSignal } from "@preact/signals";
import { Plus } from "lucide-preact";
import type { Config, Devices, Network } from "../api/types";
import { useNetworks, usePools, useVolumes } from "../live/lists";
import { byText } from "../text/units";
import { Actions } from "../widgets/actions";
import { Card, Facts } from "../widgets/basics";
import { bound, SelectField, TextField, type Value } from "../widgets/fields";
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

/** `inherited`: what profiles give. An own device of the same name takes the place of such a one. */
export function DevicesEditor({
  of,
  inherited = {},
  project,
}: {
  of: Value<Devices>;
  inherited?: Devices;
  project: string;
}) {
  const networks = useNetworks(project).data ?? [];
  const suggestions = useSuggestions(project, networks);
  const all = { ...inherited, ...of.value };
  const put = (name: string, device: Config | undefined) => {
    const { [name]: _, ...others } = of.value;
    of.value = device ? { ...others, [name]: device } : others;
  };
  const own = (name: string, { type = "", ...options }: Config) => (
    <Card
      key={name}
      title={`${name} (${type})`}
      tools={<Actions of={[{ label: "Remove", danger: true, run: () => put(name, undefined) }]} />}
    >
      {type === "none" ? (
        <p class="faint">This entry hides a profile's device of the same name.</p>
      ) : (
        <ConfigEditor
          of={bound(options, (changed) => put(name, { ...changed, type }))}
          keys={keysOf(entityOf({ type, ...options }, networks))}
          usual={usualOptions[type]}
          suggestions={suggestions}
        />
      )}
    </Card>
  );
  const given = (name: string, device: Config) => {
    const hide = device.path !== "/" && { label: "Hide", run: () => put(name, { type: "none" }) };
    return (
      <Card
        key={name}
        title={`${name} (from a profile)`}
        tools={<Actions of={[{ label: "Override", run: () => put(name, device) }, hide]} />}
      >
        <Facts of={device} />
      </Card>
    );
  };
  return (
    <>
      {Object.entries(all)
        .sort(([a], [b]) => byText(a, b))
        .map(([name, device]) => (Object.hasOwn(of.value, name) ? own(name, device) : given(name, device)))}
      <Adder taken={all} add={put} />
    </>
  );
}
