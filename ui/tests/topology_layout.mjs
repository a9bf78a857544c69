// The contents and the layout of the topology diagram, without a browser. TROUPE_SEED=NUMBER repeats a failure.
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { sources } from "./sources.mjs";
import { curtain, scene } from "./stage.mjs";

const ui = await sources(...["layout", "nics", "topology", "tree"].map((file) => `pages/topology/${file}`));
if (process.env.TROUPE_SEED) fc.configureGlobal({ seed: Number(process.env.TROUPE_SEED) });

const name = fc.constantFrom("a", "b", "c", "d", "constructor");
const byName = { selector: (one) => one.name, maxLength: 9 };
const network = fc.record({
  name,
  type: fc.constantFrom("ovn", "ovn", "bridge", "physical"),
  config: fc.record({ network: fc.oneof(name, fc.constant("none")) }),
});
const nic = fc.record({ type: fc.constant("nic"), network: name, parent: name }, { requiredKeys: ["type"] });
const devices = fc.dictionary(fc.constantFrom("eth0", "eth1"), nic);
const peer = fc.record({
  name: fc.string({ unit: fc.constantFrom(..."0123456789abcdef") }),
  target_project: fc.constantFrom("own", "other"),
  target_network: name,
  status: fc.constantFrom("Created", "Pending"),
});
const forward = fc.record({ listen_address: fc.ipV4(), config: fc.constant({}) });
const perNetwork = (list) => fc.array(fc.tuple(name, list)).map((entries) => new Map(entries));
const instanceOf = (expanded_devices, number) => ({ name: `c${number}`, config: {}, expanded_devices });

const anyProject = fc
  .record({
    networks: fc.uniqueArray(network, byName),
    instances: fc.array(devices, { maxLength: 45, size: "max" }).map((all) => all.map(instanceOf)),
    peers: perNetwork(fc.uniqueArray(peer, byName)),
    forwards: perNetwork(fc.uniqueArray(forward, { selector: (one) => one.listen_address })),
  })
  .map((given) => {
    const unread = { uplinks: [], chassis: new Map(), leases: new Map(), balancers: new Map() };
    return { ...given, ...unread, project: "own", home: "own", stateOf: () => undefined };
  });

const overlap = (a, b) => a.x < b.x + b.width && b.x < a.x + a.width && a.y < b.y + b.height && b.y < a.y + a.height;

/** The straight parts of a path of M, H and V commands, as rectangles. */
function partsOf(path) {
  let [x, y] = /^M(\S+) ([\d.]+)/.exec(path).slice(1).map(Number);
  return [...path.matchAll(/([HV])([\d.]+)/g)].map(([, command, to]) => {
    const [x0, y0] = [x, y];
    if (command === "H") x = Number(to);
    else y = Number(to);
    return { x: Math.min(x0, x), y: Math.min(y0, y), width: Math.abs(x - x0), height: Math.abs(y - y0) };
  });
}

scene("at any width, nodes have unique IDs and stay inside the diagram, and no node or wire covers a node", () =>
  fc.assert(
    fc.property(anyProject, fc.integer({ min: 260, max: 2000 }), (data, width) => {
      const roots = ui.topologyOf(data, new Map());
      const { boxes, wires, height } = ui.layOut(roots, width);
      assert.equal(new Set(boxes.map(({ node }) => node.id)).size, ui.flattened(roots).length);
      const shapes = [...boxes, ...wires.flatMap(({ path }) => partsOf(path))];
      for (const shape of shapes) {
        assert.ok(shape.x >= 0 && shape.x + shape.width <= width && shape.y + shape.height <= height);
        assert.equal(boxes.find((box) => box !== shape && overlap(box, shape))?.node.id, undefined);
      }
    }),
  ),
);

scene("with all lists expanded, each NIC and each instance without a NIC has one node", () =>
  fc.assert(
    fc.property(anyProject, (data) => {
      const lists = ui.flattened(ui.topologyOf(data, new Map())).flatMap(({ resize }) => resize ?? []);
      const nodes = ui.flattened(ui.topologyOf(data, new Map(lists.map(({ list }) => [list, Infinity]))));
      const wanted = data.instances.reduce((sum, one) => sum + (Object.keys(one.expanded_devices).length || 1), 0);
      assert.equal(nodes.filter(({ kind }) => kind === "container").length, wanted);
    }),
  ),
);

scene("a NIC does not get the lease of another NIC, or of a namesake in another project", () => {
  const device = { type: "nic", network: "lan" };
  const instance = { ...instanceOf({ eth0: device, eth1: device }, 1), config: { "volatile.eth0.hwaddr": "00:AA" } };
  const leases = [
    { hostname: "c1", hwaddr: "00:bb", address: "10.0.0.2" },
    { hostname: "c1", hwaddr: "", address: "10.0.0.3" },
    { hostname: "c1", hwaddr: "00:aa", address: "fd00::4" },
    { hostname: "c1", hwaddr: "00:aa", address: "10.0.0.4" },
  ];
  assert.deepEqual(ui.addressesOfNic({ instance, name: "eth0", device }, leases), ["10.0.0.4", "fd00::4"]);
  assert.deepEqual(ui.addressesOfNic({ instance, name: "eth1", device }, leases), []);
});

await curtain();
