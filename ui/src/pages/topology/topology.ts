import type { Instance, InstanceState, Lease, Listener, Network, Peer } from "../../api/types";
import { isEstablished, uplinkOf } from "../../text/ovn";
import { byText } from "../../text/units";
import { collapsed, type Lengths } from "./collapse";
import { addressesOfNic, type Nic, type Segment, segmentsOf } from "./nics";
import {
  type ListenerEntry,
  listenerNode,
  networkNode,
  nicNode,
  peerId,
  peerNode,
  routerId,
  routerNode,
  segmentNode,
  uplinkNode,
} from "./nodes";
import { idOf, type TreeNode } from "./tree";

// Arranges a project's networks and instances as trees: uplink, router, network, instances.

/** The maps are by network name, and lack what has not been read. */
export interface TopologyData {
  project: string;
  /** The project that owns the networks. */
  home: string;
  /** Managed networks only. */
  networks: Network[];
  /** The networks of project default, if the user may read them and `networks` are others. */
  uplinks: Network[];
  instances: Instance[];
  chassis: ReadonlyMap<string, string>;
  leases: ReadonlyMap<string, Lease[]>;
  peers: ReadonlyMap<string, Peer[]>;
  forwards: ReadonlyMap<string, Listener[]>;
  balancers: ReadonlyMap<string, Listener[]>;
  stateOf(instance: Instance): InstanceState | undefined;
}

interface Context extends TopologyData {
  segments: Map<string, Segment>;
  lengths: Lengths;
}

const isOvn = ({ type }: Network) => type === "ovn";

function instanceNodes(data: Context, id: string): TreeNode[] {
  const segment = data.segments.get(id);
  if (!segment) return [];
  const { kind, name, nics } = segment;
  const owner = name ? `on ${kind} ${name}` : kind === "host" ? "on the host" : "without a NIC";
  const leases = (kind === "network" && data.leases.get(name)) || [];
  const nodeOf = (nic: Nic) => nicNode(nic, addressesOfNic(nic, leases, data.stateOf(nic.instance)), owner);
  const summary = (hidden: Nic[]) => [
    `${hidden.filter(({ instance }) => instance.status === "Running" || instance.status === "Ready").length} running`,
  ];
  return collapsed({ id, tier: "instances", noun: "instance", owner, entries: nics, nodeOf, summary }, data.lengths);
}

function listenerNodes(data: Context, network: string): TreeNode[] {
  const entries: ListenerEntry[] = [
    ...(data.forwards.get(network) ?? []).map((listener) => ({ collection: "forwards" as const, listener })),
    ...(data.balancers.get(network) ?? []).map((listener) => ({ collection: "load-balancers" as const, listener })),
  ];
  const nodeOf = (entry: ListenerEntry) => listenerNode(network, entry, data.project);
  const [id, owner] = [idOf("listeners", network), `of network ${network}`];
  return collapsed({ id, tier: "networks", noun: "listener", owner, entries, nodeOf }, data.lengths);
}

/** The peer that points back, or else the router of the target, which must be in the same project. */
function otherEnd(data: Context, network: string, { target_network: target }: Peer): string {
  const back = data.peers
    .get(target)
    ?.find((one) => one.target_project === data.home && one.target_network === network);
  return back ? peerId(target, back) : routerId(target);
}

function peerNodes(data: Context, network: string): TreeNode[] {
  const nodeOf = (peer: Peer): TreeNode => {
    const isLocal = peer.target_project === data.home;
    const node = peerNode(network, peer, isLocal, data.project);
    return isLocal ? { ...node, peer: { to: otherEnd(data, network, peer), established: isEstablished(peer) } } : node;
  };
  const [id, owner, entries] = [idOf("peers", network), `of network ${network}`, data.peers.get(network) ?? []];
  return collapsed({ id, tier: "routers", noun: "peer", owner, entries, nodeOf }, data.lengths);
}

function networkTree(data: Context, network: Network): TreeNode {
  const node = networkNode(network, data.project);
  return { ...node, attached: listenerNodes(data, network.name), children: instanceNodes(data, node.id) };
}

function routerTree(data: Context, network: Network): TreeNode {
  return {
    ...routerNode(network, data.chassis.get(network.name), data.project),
    attached: peerNodes(data, network.name),
    children: [networkTree(data, network)],
  };
}

/** An uplink that the project itself can use may also have instances and listeners. */
function uplinkTree(data: Context, name: string): TreeNode {
  const routers = data.networks.filter((one) => uplinkOf(one) === name).map((one) => routerTree(data, one));
  const own = data.networks.find((one) => one.name === name && !isOvn(one));
  const node = own
    ? uplinkNode(name, own, data.project)
    : uplinkNode(
        name,
        data.uplinks.find((one) => one.name === name),
        "default",
      );
  const { attached, children = [] } = own ? networkTree(data, own) : node;
  return { ...node, attached, children: [...children, ...routers] };
}

/** The roots: uplinks, routers without an uplink, other networks, and then what else NICs are connected to. */
export function topologyOf(given: TopologyData, lengths: Lengths): TreeNode[] {
  const networks = [...given.networks].sort((a, b) => byText(a.name, b.name));
  const data = { ...given, networks, lengths, segments: segmentsOf(given.instances, networks) };
  const uplinks = [...new Set(networks.flatMap((one) => uplinkOf(one) ?? []))].sort(byText);
  const listed = new Set(networks.map(({ name }) => idOf("network", name)));
  const unlisted = [...data.segments].filter(([id]) => !listed.has(id)).sort(([a], [b]) => byText(a, b));
  return [
    ...uplinks.map((name) => uplinkTree(data, name)),
    ...networks.filter((one) => isOvn(one) && !uplinkOf(one)).map((one) => routerTree(data, one)),
    ...networks.filter((one) => !isOvn(one) && !uplinks.includes(one.name)).map((one) => networkTree(data, one)),
    ...unlisted.map(([id, segment]) => ({ ...segmentNode(segment), children: instanceNodes(data, id) })),
  ];
}
