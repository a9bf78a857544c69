import { flattened, type Tier, type TreeNode, tiers } from "./tree";

// Gives the nodes of the topology their positions. All lengths are in CSS pixels.

export interface Box {
  node: TreeNode;
  x: number;
  y: number;
  width: number;
  height: number;
}

export interface Wire {
  id: string;
  kind: "plain" | "established" | "pending";
  /** SVG path data. */
  path: string;
}

export interface Layout {
  /** In reading order. */
  boxes: Box[];
  wires: Wire[];
  height: number;
}

type Columns = Map<Tier, { x: number; width: number }>;

// These three match topology.css.
const titleHeight = 36;
const lineHeight = 17;
const anchor = 18; // from the top of a box to the middle of its title, where wires end

const rowGap = 8;
const groupGap = 24;
const columnGap = 40;
const indent = 16;
const lanes = [10, 17, 24, 31]; // distances of peer wires from the right edge of their boxes
const weights: Record<Tier, number> = { uplinks: 0.85, routers: 1.1, networks: 1, instances: 1.35 };
const unitMin = 170; // the width of a column of weight 1
const unitMax = 280;

const heightOf = ({ lines }: TreeNode) => titleHeight + lines.length * lineHeight;
const bottomOf = ({ y, height }: Box) => y + height;
const gapBefore = ({ tier }: TreeNode) => (tier === "instances" ? rowGap : groupGap);

/** One column for each tier that has nodes. Returns nothing if they do not fit. */
function columnsFor(nodes: TreeNode[], width: number): Columns | undefined {
  const used = tiers.filter((tier) => nodes.some((node) => node.tier === tier));
  const weight = used.reduce((sum, tier) => sum + weights[tier], 0);
  const unit = Math.min((width - columnGap * (used.length - 1)) / weight, unitMax);
  if (unit < unitMin) return undefined;
  const columns: Columns = new Map();
  let x = 0;
  for (const tier of used) {
    const own = Math.floor(unit * weights[tier]);
    columns.set(tier, { x, width: own });
    x += own + columnGap;
  }
  return columns;
}

function wireAcross(from: Box, to: Box): Wire {
  const path = `M${from.x + from.width} ${from.y + anchor}H${to.x - columnGap / 2}V${to.y + anchor}H${to.x}`;
  return { id: to.node.id, kind: "plain", path };
}

function wireDown(from: Box, to: Box): Wire {
  return { id: to.node.id, kind: "plain", path: `M${from.x + indent / 2} ${bottomOf(from)}V${to.y + anchor}H${to.x}` };
}

function addBox(out: Layout, node: TreeNode, x: number, y: number, width: number): Box {
  const box = { node, x, y, width, height: heightOf(node) };
  out.boxes.push(box);
  out.height = Math.max(out.height, bottomOf(box));
  return box;
}

/** Adds the nodes below `parent`, indented, and returns the bottom of the last one. */
function addIndented(out: Layout, parent: Box, nodes: TreeNode[]): number {
  let bottom = bottomOf(parent);
  for (const node of nodes) {
    const box = addBox(out, node, parent.x + indent, bottom + rowGap, parent.width - indent);
    out.wires.push(wireDown(parent, box));
    bottom = addIndented(out, box, [...(node.attached ?? []), ...(node.children ?? [])]);
  }
  return bottom;
}

/** Adds the nodes one below the other from `top`, each with its children to its right. Returns the bottom of all. */
function addInColumns(out: Layout, columns: Columns, nodes: TreeNode[], top: number, parent?: Box): number {
  let bottom = top;
  for (const [at, node] of nodes.entries()) {
    const { x = 0, width = 0 } = columns.get(node.tier) ?? {};
    const box = addBox(out, node, x, at === 0 ? top : bottom + gapBefore(node), width);
    if (parent) out.wires.push(wireAcross(parent, box));
    const own = addIndented(out, box, node.attached ?? []);
    bottom = Math.max(own, addInColumns(out, columns, node.children ?? [], box.y, box));
  }
  return bottom;
}

function addOutline(out: Layout, roots: TreeNode[], width: number): void {
  for (const node of roots) {
    const box = addBox(out, node, 0, out.boxes.length === 0 ? 0 : out.height + groupGap, width);
    addIndented(out, box, [...(node.attached ?? []), ...(node.children ?? [])]);
  }
}

/** One wire for each peering of which both ends are drawn. */
function peerWires(boxes: Box[]): Wire[] {
  const byId = new Map(boxes.map((box) => [box.node.id, box]));
  const wires: Wire[] = [];
  for (const from of boxes) {
    const { id, peer } = from.node;
    const to = peer && byId.get(peer.to);
    if (!to || (to.node.peer?.to === id && to.y < from.y)) continue;
    const right = from.x + from.width;
    const lane = right + (lanes[wires.length % lanes.length] ?? 0);
    const end = to.node.peer ? to.y + anchor : bottomOf(to) - rowGap; // a router's anchor is taken by its network
    const path = `M${right} ${from.y + anchor}H${lane}V${end}H${to.x + to.width}`;
    wires.push({ id: `peer ${id}`, kind: peer.established ? "established" : "pending", path });
  }
  return wires;
}

/** Places the trees within `width`: in one column per tier, or as an indented outline if those would be too narrow. */
export function layOut(roots: TreeNode[], width: number): Layout {
  const nodes = flattened(roots);
  const columns = columnsFor(nodes, width);
  const out: Layout = { boxes: [], wires: [], height: 0 };
  if (columns) addInColumns(out, columns, roots, 0);
  else addOutline(out, roots, width - (nodes.some(({ peer }) => peer) ? Math.max(...lanes) + 1 : 0));
  return { ...out, wires: [...out.wires, ...peerWires(out.boxes)] };
}
