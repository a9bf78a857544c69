import type { Listener, Network, Peer } from "../../api/types";
import { chassisText, isEstablished, routerAddresses, uplinkOf } from "../../text/ovn";
import { count } from "../../text/units";
import type { Nic, Segment } from "./nics";
import { idOf, type TreeNode } from "./tree";

// The text and the link of each kind of node.

const typeNames: Record<string, string> = {
  ovn: "OVN",
  bridge: "Bridge",
  physical: "Physical",
  macvlan: "macvlan",
  sriov: "SR-IOV",
};
const subnetKeys = ["ipv4.address", "ipv6.address", "ipv4.gateway", "ipv6.gateway"];

const present = (texts: (string | false | undefined)[]) => texts.filter((text): text is string => Boolean(text));

export const routerId = (network: string) => idOf("router", network);
export const peerId = (network: string, peer: Peer) => idOf("peer", network, peer.name);

export function networkNode({ name, type, status, config }: Network, project: string): TreeNode {
  const parent = config.parent && `on ${config.parent}${config.vlan ? `, VLAN ${config.vlan}` : ""}`;
  const nat = (config["ipv4.nat"] === "true" || config["ipv6.nat"] === "true") && "NAT";
  const subnets = subnetKeys.map((key) => config[key] !== "none" && config[key]);
  return {
    id: idOf("network", name),
    kind: "network",
    tier: "networks",
    title: name,
    status: status === "Created" ? undefined : status,
    lines: present([present([typeNames[type] ?? type, parent, nat]).join(" · "), ...subnets]),
    role: "Network",
    page: { parts: ["networks", name], project },
  };
}

/** `network` is absent if the user may not read the uplink. */
export function uplinkNode(name: string, network: Network | undefined, project: string): TreeNode {
  const known = network ? networkNode(network, project) : { title: name, lines: ["Uplink"] };
  return { ...known, id: idOf("uplink", name), kind: "uplink", tier: "uplinks", role: "Uplink" };
}

/** For NICs that are on none of the networks that the user can list. */
export function segmentNode({ kind, name }: Segment): TreeNode {
  const [title, line] = {
    network: [name, "Details are not available"] as const,
    interface: [name, "Unmanaged host interface"] as const,
    host: ["Host", "Routed and point-to-point NICs"] as const,
    none: ["No network", "Instances without a NIC"] as const,
  }[kind];
  return { id: idOf(kind, name), kind: "network", tier: "networks", title, lines: [line], role: "Network" };
}

export function routerNode(network: Network, chassis: string | undefined, project: string): TreeNode {
  const uplink = uplinkOf(network);
  return {
    id: routerId(network.name),
    kind: "router",
    tier: "routers",
    title: `${network.name} router`,
    lines: uplink ? [...routerAddresses(network), `Chassis: ${chassisText(chassis)}`] : ["No uplink"],
    role: uplink ? `Router on uplink ${uplink}` : "Router",
    page: { parts: ["networks", network.name], project },
  };
}

/** `isLocal`: the target is in the same project as the network. */
export function peerNode(network: string, peer: Peer, isLocal: boolean, project: string): TreeNode {
  return {
    id: peerId(network, peer),
    kind: "peer",
    tier: "routers",
    title: peer.name,
    status: isEstablished(peer) ? undefined : peer.status,
    lines: present([
      `${isEstablished(peer) ? "Peered with" : "Waiting for"} ${peer.target_network}`,
      !isLocal && `in project ${peer.target_project}`,
    ]),
    role: `Peer of network ${network}`,
    page: { parts: ["networks", network, "peers", peer.name], project },
  };
}

export interface ListenerEntry {
  collection: "forwards" | "load-balancers";
  listener: Listener;
}

export function listenerNode(network: string, { collection, listener }: ListenerEntry, project: string): TreeNode {
  const { listen_address, location = "", config, ports, backends } = listener;
  const [noun, detail] =
    collection === "forwards"
      ? ["Forward", config.target_address ? `to ${config.target_address}` : count(ports?.length ?? 0, "port")]
      : ["Load balancer", count(backends?.length ?? 0, "backend")];
  return {
    id: idOf(collection, network, listen_address, location),
    kind: "listener",
    tier: "networks",
    title: listen_address,
    lines: [noun, detail],
    role: `Listen address of network ${network}`,
    page: { parts: ["networks", network, collection, listen_address], project },
  };
}

/** `place`: "on network lan". */
export function nicNode({ instance, name, device }: Nic, [first, ...others]: string[], place: string): TreeNode {
  const isVm = instance.type === "virtual-machine";
  const member = instance.location !== "none" && instance.location && `on ${instance.location}`;
  const vlan = device.vlan && `VLAN ${device.vlan}${device.nested ? ` on ${device.nested}` : ""}`;
  return {
    id: idOf("nic", instance.name, name),
    kind: isVm ? "vm" : "container",
    tier: "instances",
    title: instance.name,
    status: instance.status,
    lines: present([present([name, first, member]).join(" · "), ...others, vlan]),
    role: `${isVm ? "VM" : "Container"} ${place}`,
    page: { parts: ["instances", instance.name], project: instance.project },
  };
}
