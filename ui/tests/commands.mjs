// "As a command" is true: the request, the lxc line and the bus call leave the server in the same state.
import assert from "node:assert/strict";
import { sources } from "./sources.mjs";
import { api, curtain, get, named, run, scene, stage } from "./stage.mjs";

const ui = await sources(
  "api/pool_kind",
  "changes/images",
  "changes/instances",
  "changes/kept",
  "changes/resources",
  "changes/server",
  "changes/storage",
  "changes/things",
);

const ways = {
  request: (change) => api(change.method, change.url, change.body, { headers: change.headers }),
  lxc: (change) => run("sh", "-ec", change.commands.join("\n")),
  bus: (change) => run("sh", "-ec", change.bus),
};

const kinds = [ui.poolKind, ...(await get("/1.0/metadata/resources"))];
const at = (type, ...names) => ({ kind: kinds.find((kind) => kind.type === type), names, project: "default" });
const resource = (type, name) => ui.resourceThing(at(type, name));
const created = (type, body) => ui.resourceCreation(at(type), body);

const project = "shown";
const odd = `it's "odd" $HOME`;
const [name, network] = [named("cmd"), `c${stage.tag}`];
const one = { name, project };
const [instance, volume] = [ui.instanceThing(one), ui.volumeThing("default", "v", project)];

async function edited(thing, fields, edit) {
  const read = await get(ui.urlOf(thing));
  const before = Object.fromEntries(fields.split(" ").map((field) => [field, read[field]]));
  const after = structuredClone(before);
  edit(after);
  return ui.update(thing, before, after);
}
const instanceFields = "architecture description ephemeral stateful profiles config devices";
const wish = { ...one, type: "container", source: { type: "image", alias: "busybox" }, profiles: ["default"] };

/** One after the other, and in the end nothing is left. */
const story = [
  () => created("project", { name: project, config: { "features.images": "false", "features.profiles": "false" } }),
  () => edited(resource("project", project), "description config", (to) => Object.assign(to.config, { "user.a": odd })),
  () => created("profile", { name: "p", description: odd }),
  () =>
    edited(resource("profile", "p"), "description config devices", (to) =>
      Object.assign(to.devices, { d: { type: "disk", source: "/tmp", path: "/t" } }),
    ),
  () => created("storage_pool", { name: "other", driver: "btrfs", config: { "user.a": odd, size: "1GiB" } }),
  () =>
    created("network", { name: network, type: "bridge", config: { "ipv4.address": "none", "ipv6.address": "none" } }),
  () =>
    edited(resource("network", network), "description config", (to) =>
      Object.assign(to.config, { "bridge.mtu": "1400" }),
    ),
  () =>
    ui.instanceCreation({
      ...wish,
      start: true,
      config: { "user.a": odd, "user.b": "1" },
      devices: { root: { type: "disk", path: "/", pool: "default", size: "1GiB" } },
    }),
  () => ui.power(one, "freeze"),
  () => ui.power(one, "unfreeze"),
  () => ui.folderCreation(one, `/root/${odd}`),
  () => ui.fileDeletion(one, `/root/${odd}`),
  () => ui.power(one, "stop", true),
  () => ui.snapshotting(instance, "s", false),
  () =>
    edited(instance, instanceFields, (to) => {
      to.config["user.a"] = "-x";
      delete to.config["user.b"];
      to.devices.root.size = "2GiB";
      to.profiles.push("p");
    }),
  () => edited(instance, instanceFields, (to) => Object.assign(to, { description: odd })),
  () => ui.keptRenaming(instance, "snapshots", "s", "t"),
  () => ui.restoring(instance, "t", false),
  () => ui.keptDeletion(instance, "snapshots", "t"),
  () => ui.backingUp(instance, "b", true),
  () => ui.keptDeletion(instance, "backups", "b"),
  () => ui.moveWithinServer(one, { pool: "other" }),
  () => ui.renaming(instance, named("renamed")),
  () => ui.deletion(ui.instanceThing({ name: named("renamed"), project })),
  () => ui.emptyVolume({ project, pool: "default", name: "v" }, "filesystem", { size: "10MiB" }),
  () => edited(volume, "description config", (to) => Object.assign(to.config, { size: "20MiB" })),
  () => ui.snapshotting(volume, "s", false),
  () => ui.keptRenaming(volume, "snapshots", "s", "t"),
  () => ui.keptDeletion(volume, "snapshots", "t"),
  () => ui.renaming(volume, "w"),
  () => ui.deletion(ui.volumeThing("default", "w", project)),
  async () => ui.aliasCreation("default", "a/b", (await get("/1.0/images/aliases/busybox")).target),
  () => ui.deletion(ui.aliasThing("a/b", "default")),
  () => created("group", { name: "g", description: odd }),
  () =>
    edited(resource("group", "g"), "description permissions", (to) =>
      Object.assign(to, { permissions: [{ entity_type: "server", url: "/1.0", entitlement: "viewer" }] }),
    ),
  () => ui.deletion(resource("group", "g")),
  () => created("sink", { name: "s", type: "file", filter: ["default.>"] }),
  () => ui.deletion(resource("sink", "s")),
  () => edited(ui.serverThing, "config", (to) => Object.assign(to.config, { "user.a": odd })),
  () => edited(ui.serverThing, "config", (to) => delete to.config["user.a"]),
  () => ui.deletion(resource("network", network)),
  () => ui.deletion(resource("storage_pool", "other")),
  () => ui.deletion(resource("profile", "p")),
  () => ui.deletion(resource("project", project)),
];

const differsEachTime = /^(volatile\..*|.*_at|state|conditions|used_by|hwaddr)$/;
const isMeasuredSize = (key, value) => key === "size" && typeof value === "number";

async function everything() {
  const lists = [
    "instances?all-projects=true&recursion=2",
    "storage-volumes/custom?all-projects=true&recursion=1",
    ...["projects", "profiles", "storage-pools", "images/aliases", "auth/groups", "sinks"].map(
      (list) => `${list}?recursion=1`,
    ),
  ];
  const found = await Promise.all(lists.map((list) => get(`/1.0/${list}`)));
  const networks = (await get("/1.0/networks?recursion=1")).filter(({ managed }) => managed);
  const files = await get(`/1.0/instances/${name}/files?project=${project}&path=/root`).catch(() => []);
  return JSON.parse(
    JSON.stringify([found, networks, files, (await get("/1.0")).config], (key, value) =>
      differsEachTime.test(key) || isMeasuredSize(key, value) ? undefined : value,
    ),
  );
}

const states = [];

for (const [way, perform] of Object.entries(ways))
  scene(`by ${way}`, async () => {
    let before = await everything();
    for (const [at, make] of story.entries()) {
      const change = await make();
      await perform(change);
      const after = await everything();
      assert.notDeepEqual(after, before, change.title);
      states[at] ??= after;
      assert.deepEqual(after, states[at], `${change.title}: ${change.commands} | ${change.bus}`);
      before = after;
    }
  });

await curtain();
