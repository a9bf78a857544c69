// The contents of the topology diagram, before they have positions.

export type NodeKind = "uplink" | "router" | "peer" | "network" | "listener" | "container" | "vm" | "more";

/** The columns of the wide layout, from left to right. */
export const tiers = ["uplinks", "routers", "networks", "instances"] as const;
export type Tier = (typeof tiers)[number];

export interface TreeNode {
  /** Unique in the diagram, and the same after a reload. */
  id: string;
  kind: NodeKind;
  tier: Tier;
  title: string;
  status?: string;
  /** Shown below the title. */
  lines: string[];
  /** Says for a screen reader what the icon and the lines between nodes show: "Instance on network lan". */
  role: string;
  /** Absent if the node has no page, or the user may not open it. */
  page?: { parts: string[]; project: string };
  /** Drawn below the node, in its column: the peers of a router, the listeners of a network. */
  attached?: TreeNode[];
  /** Of later tiers. Children of the last tier come first, so that the line to them crosses no node. */
  children?: TreeNode[];
  /** Of a peer: the ID of the node at the other end, which need not be in the diagram. */
  peer?: { to: string; established: boolean };
  /** Of a node "more": its list, the length that a click gives the list, and the node that then gets the focus. */
  resize?: { list: string; length: number; focus: string };
}

export const idOf = (...parts: string[]) => JSON.stringify(parts);

/** Each node before those that belong to it. */
export const flattened = (nodes: TreeNode[]): TreeNode[] =>
  nodes.flatMap((node) => [node, ...flattened([...(node.attached ?? []), ...(node.children ?? [])])]);
