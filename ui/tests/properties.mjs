// The page's logic, without a browser. A property that fails prints its seed; TROUPE_SEED=NUMBER repeats it.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import * as fc from "fast-check";
import { sources } from "./sources.mjs";
import { curtain, scene } from "./stage.mjs";

const ui = await sources(
  "api/urls",
  "changes/commands",
  "changes/differences",
  "editors/yaml",
  "live/instance_set",
  "live/pages",
  "text/filter",
  "text/names",
  "text/open_metrics",
  "text/units",
);
if (process.env.TROUPE_SEED) fc.configureGlobal({ seed: Number(process.env.TROUPE_SEED) });

const anyText = fc.oneof(
  fc.string({ unit: "binary" }),
  fc.string({ unit: fc.constantFrom(..."'\"\\$`!*?~#&|;<>(){}%/: \n\ta0") }),
  fc.constantFrom("true", "0755", "null", "constructor"),
);
const keys = fc.constantFrom("a", "b", "c", "limits.cpu", "constructor");
const config = fc.dictionary(keys, anyText, { noNullPrototype: true });
const thing = fc.record(
  {
    description: anyText,
    ephemeral: fc.boolean(),
    profiles: fc.array(anyText),
    config,
    devices: fc.dictionary(keys, config, { noNullPrototype: true }),
  },
  { noNullPrototype: true },
);

scene("a shell reads each word of a command as it was meant", () =>
  fc.assert(
    fc.property(
      fc.array(
        anyText.filter((word) => !word.includes("\0")),
        { minLength: 1 },
      ),
      (words) => {
        const read = execFileSync("sh", ["-c", ui.line(undefined, "printf", "%s\\0", ...words)]).toString();
        assert.deepEqual(read.split("\0").slice(0, -1), words);
      },
    ),
  ),
);

scene("a name stays one part of a URL", () =>
  fc.assert(
    fc.property(anyText.filter(Boolean), anyText.filter(Boolean), (name, project) => {
      const { parts, query } = ui.partsOf(ui.withQuery(ui.path`/1.0/instances/${name}/state`, { project }));
      assert.deepEqual([parts, query.get("project")], [["1.0", "instances", name, "state"], project]);
    }),
  ),
);

scene("the differences of two things make the one of the other", () =>
  fc.assert(
    fc.property(thing, thing, (before, after) =>
      assert.deepEqual(ui.applied(before, ui.differences(before, after)), after),
    ),
  ),
);

scene("edits leave alone what somebody else has changed meanwhile", () =>
  fc.assert(
    fc.property(thing, config, anyText, (read, mine, theirs) => {
      const edits = ui.differences(read, { ...read, config: mine });
      const now = { ...read, description: theirs, config: { ...read.config, "user.theirs": theirs } };
      assert.deepEqual(ui.applied(now, edits), { ...now, config: { ...mine, "user.theirs": theirs } });
    }),
  ),
);

scene("YAML comes back as it went", () =>
  fc.assert(fc.property(thing, (one) => assert.deepEqual(ui.fromYaml(ui.toYaml(one), one), one))),
);

scene("YAML as people write it", () => {
  const model = { description: "", ephemeral: false, profiles: [], config: {} };
  const typed =
    "\ufeffname: c1\r\nephemeral: yes\r\nprofiles:\r\nconfig:\r\n  limits.cpu: 2\r\n  user.mode: 0755\r\n  boot.autostart: true\r\n";
  const meant = { "limits.cpu": "2", "user.mode": "0755", "boot.autostart": "true" };
  assert.deepEqual(ui.fromYaml(typed, model), { description: "", ephemeral: true, profiles: [], config: meant });
  assert.throws(() => ui.fromYaml("config: [a]", model), /"config" must be a map/);
  assert.throws(() => ui.fromYaml("config:\n  a: 1\n  a: 2", model), /unique/);
});

scene("YAML keeps the numbers and booleans of a resource's fields", () => {
  const model = { ttl: 300, entries: [{ port: 80, on: true, name: "a" }], target: null };
  assert.deepEqual(ui.fromYaml(ui.toYaml(model), model), model);
  assert.deepEqual(ui.fromYaml("ttl: 5\nentries: [{port: 1, on: false, name: 2}, {port: 3}]", model), {
    ttl: 5,
    entries: [{ port: 1, on: false, name: "2" }, { port: 3 }],
    target: null,
  });
});

scene("YAML with merge keys", () => {
  const anchors = "config:\n  a: &a {x: a, y: a}\n  b: &b {y: b, z: 0755}\n";
  const merged = (text) => ui.fromYaml(`${anchors}  m: ${text}`, { config: {} }).config.m;
  assert.deepEqual(merged("{<<: *a, y: own}"), { x: "a", y: "own" });
  assert.deepEqual(merged("{y: own, <<: *a}"), { x: "a", y: "own" });
  assert.deepEqual(merged("{<<: [*a, *b]}"), { x: "a", y: "a", z: "0755" });
  assert.deepEqual(merged("{<<: *a, <<: *b}"), { x: "a", y: "b", z: "0755" });
  assert.throws(() => merged("{<<: text}"), /Merge sources must be maps/);
  const literal = { config: { "<<": "text" } };
  assert.deepEqual(ui.fromYaml(ui.toYaml(literal), literal), literal);
  assert.throws(() => ui.fromYaml("config:\n\u00a0\u00a0a: b", literal), /no-break space \(U\+00A0\)/);
  assert.throws(() => ui.fromYaml("config:\n\ta: b", literal), /Tabs/);
});

scene("sizes, names and SSH keys as people type them", () => {
  const sizes = {
    2: "2GiB",
    "2G": "2GiB",
    " 2 gb ": "2GB",
    "512mib": "512MiB",
    "1.5GiB": "1536MiB",
    "1,5 GB": "1500MB",
    "50%": "50%",
    "1,024MB": "1,024MB",
    "": "",
  };
  for (const [typed, meant] of Object.entries(sizes)) assert.equal(ui.typedSize(typed), meant, typed);
  fc.assert(fc.property(anyText, (word) => /^[a-z][a-z0-9-]{0,60}\d$/.test(ui.freeInstanceName(word, () => false))));
  assert.equal(
    ui.freeInstanceName("Web-1", (name) => name === "web-1"),
    "web-2",
  );
  const key = `ssh-ed25519 AAAA${"C3Nz".repeat(16)}`;
  const wrapped = `${key.slice(0, 50)}\r\n${key.slice(50)} ada@host\r\n\r\n${key}\n`;
  assert.deepEqual(ui.sshKeys(wrapped), [`${key} ada@host`, key]);
  assert.throws(() => ui.sshKeys("-----BEGIN OPENSSH PRIVATE KEY-----"), /private key/);
});

scene("filters and metrics", () => {
  const web = {
    name: "web",
    status: "Running",
    type: "virtual-machine",
    location: "none",
    description: "",
    profiles: [],
    config: {},
    expanded_config: { "user.team": "blue" },
  };
  const fits = {
    WEB: true,
    "type:vm status:run": true,
    "user.team=blue": true,
    "user.team=bl": false,
    "-web": false,
    none: false,
    "constructor:x": false,
  };
  for (const [text, expected] of Object.entries(fits)) assert.equal(ui.instanceFilter(text)(web), expected, text);
  const samples = ui.samplesOf('# HELP a\na{name="x\\"} y",k="1"} 2.5\nb 3\nc 4\n', new Set(["a", "b"]));
  assert.deepEqual(samples, [
    { name: "a", labels: { name: 'x"} y', k: "1" }, value: 2.5 },
    { name: "b", labels: {}, value: 3 },
  ]);
});

/** A server that does one thing to an instance, and the event that it tells of it. */
function change(server, [verb, name, other], version) {
  const known = server.get(name);
  const event = (action, of = name, context = {}) => ({
    project: "p",
    metadata: { action: `instance-${action}`, source: `/1.0/instances/${of}`, context },
  });
  if (!known) {
    server.set(name, { project: "p", name, status: "Stopped", version });
    return event("created");
  }
  if (verb === "delete") {
    server.delete(name);
    return event("deleted");
  }
  if (verb === "rename" && !server.has(other)) {
    server.delete(name);
    server.set(other, { ...known, name: other });
    return event("renamed", other, { old_name: name });
  }
  const status = known.status === "Stopped" ? "Running" : "Stopped";
  server.set(name, verb === "turn" ? { ...known, status } : { ...known, version });
  return verb === "turn" ? event("state-changed", name, { to: status }) : event("updated");
}

scene("the list ends as the server is, in whatever order events and answers come", () => {
  const name = fc.constantFrom("a", "b", "c");
  const changes = fc.array(fc.tuple(fc.constantFrom("delete", "rename", "turn", "update"), name, name), {
    maxLength: 25,
  });
  const settles = async (order, all) => {
    const server = new Map();
    // The request takes its time, and so does the answer.
    const asked = async (read) => {
      await order.schedule(Promise.resolve());
      return order.schedule(Promise.resolve(read()));
    };
    const source = { all: () => asked(() => [...server.values()]), one: (_, of) => asked(() => server.get(of)) };
    const set = new ui.InstanceSet(source, () => undefined, assert.fail);
    set.renew();
    const underway = [];
    const tell = () => set.hear(underway.shift());
    const acts = all.map((one, version) => async () => {
      underway.push(change(server, one, version));
      order.schedule(Promise.resolve()).then(tell);
    });
    const { task } = order.scheduleSequence(acts);
    await order.waitFor(task);
    do {
      await order.waitAll();
      await new Promise(setImmediate);
    } while (order.count() > 0);
    assert.deepEqual(set.instances, new Map([...server].map(([key, one]) => [`p/${key}`, one])));
  };
  return fc.assert(fc.asyncProperty(fc.scheduler(), changes, settles), { numRuns: 300 });
});

scene("a list is read whole, from a server with or without pages", async () => {
  for (const count of [0, ui.pageSize - 1, ui.pageSize, ui.pageSize + 1, 2 * ui.pageSize]) {
    const all = Array.from({ length: count }, (_, number) => `p/c${String(number).padStart(4, "0")}`);
    const paged = (query) => all.filter((one) => one > (query.get("after") ?? "")).slice(0, query.get("limit"));
    for (const answer of [paged, () => all]) {
      const read = async (url) => answer(ui.partsOf(url).query);
      assert.deepEqual(await ui.readPages(read, "/1.0/instances", (one) => one), all);
    }
  }
});

await curtain();
