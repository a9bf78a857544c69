import type { Config, Instance, InstanceState, Lease, Network } from "../../api/types";
import { byText } from "../../text/units";
import { idOf } from "./tree";

// Finds what each NIC is connected to, and its addresses.

/** An instance without NICs has one entry, whose `name` is empty. */
export interface Nic {
  instance: Instance;
  name: string;
  device: Config;
}

/** "host": a NIC without a parent interface, such as p2p. "none": no NIC. Both have an empty name. */
export interface Segment {
  kind: "network" | "interface" | "host" | "none";
  name: string;
  nics: Nic[];
}

const nicsOf = (instance: Instance): Nic[] =>
  Object.entries(instance.expanded_devices)
    .filter(([, { type }]) => type === "nic")
    .map(([name, device]) => ({ instance, name, device }))
    .sort((a, b) => byText(a.name, b.name));

function segmentOf({ name, device: { network, parent } }: Nic, bridges: Set<string>): Omit<Segment, "nics"> {
  if (network) return { kind: "network", name: network };
  if (parent) return { kind: bridges.has(parent) ? "network" : "interface", name: parent };
  return { kind: name ? "host" : "none", name: "" };
}

/** Groups the NICs by `idOf(kind, name)` of their segment, in the order of the instances' names. */
export function segmentsOf(instances: Instance[], networks: Network[]): Map<string, Segment> {
  const bridges = new Set(networks.filter(({ type }) => type === "bridge").map(({ name }) => name));
  const segments = new Map<string, Segment>();
  for (const instance of [...instances].sort((a, b) => byText(a.name, b.name))) {
    const nics = nicsOf(instance);
    for (const nic of nics.length > 0 ? nics : [{ instance, name: "", device: {} }]) {
      const { kind, name } = segmentOf(nic, bridges);
      const segment = segments.get(idOf(kind, name)) ?? { kind, name, nics: [] };
      segment.nics.push(nic);
      segments.set(idOf(kind, name), segment);
    }
  }
  return segments;
}

const hwaddrOf = ({ instance, name, device }: Nic) =>
  (device.hwaddr ?? instance.config[`volatile.${name}.hwaddr`])?.toLowerCase();

/** Before the first start, a lease has no MAC address. It then identifies a NIC only if no other NIC could own it. */
function leasedAddresses(nic: Nic, leases: Lease[]): string[] {
  const hwaddr = hwaddrOf(nic);
  const isAlone = nicsOf(nic.instance).filter(({ device }) => device.network === nic.device.network).length === 1;
  return leases
    .filter((lease) => lease.hostname === nic.instance.name)
    .filter((lease) => (lease.hwaddr ? lease.hwaddr.toLowerCase() === hwaddr : isAlone))
    .map(({ address }) => address);
}

function measuredAddresses(nic: Nic, state: InstanceState | undefined): string[] {
  const [hwaddr, all] = [hwaddrOf(nic), Object.entries(state?.network ?? {})];
  const found = all.find(([name, one]) => (hwaddr ? one.hwaddr === hwaddr : name === (nic.device.name ?? nic.name)));
  return (found?.[1].addresses ?? []).filter(({ scope }) => scope === "global").map(({ address }) => address);
}

const configuredAddresses = ({ device }: Nic) =>
  [device["ipv4.address"], device["ipv6.address"]].flatMap((list) => (list && list !== "none" ? list.split(",") : []));

/** At most one address of each family, IPv4 first. */
export function addressesOfNic(nic: Nic, leases: Lease[], state: InstanceState | undefined): string[] {
  const all = [...leasedAddresses(nic, leases), ...measuredAddresses(nic, state), ...configuredAddresses(nic)];
  return [false, true].flatMap((isV6) => all.find((address) => address.includes(":") === isV6) ?? []);
}
