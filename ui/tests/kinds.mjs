// Resource kinds that the page has no code for. Their metadata, routes and events are mocked; the parents are real.
import assert from "node:assert/strict";
import { isAccessible } from "./looks.mjs";
import {
  api,
  apply,
  button,
  choose,
  curtain,
  dialog,
  field,
  get,
  goTo,
  isLive,
  link,
  newPage,
  relayLink,
  row,
  scene,
  shows,
} from "./stage.mjs";

const fields = (types) => Object.entries(types).map(([name, type]) => ({ name, type }));
const writable = {
  config: "map",
  description: "string",
  enabled: "bool",
  weight: "integer",
  tags: "strings",
  ports: "json",
};
const common = {
  in_project: true,
  renamable: true,
  administrators_only: false,
  name_field: "name",
  command: "",
  columns: ["name", "description", "tags"],
  create_fields: fields({ ...writable, name: "string" }),
  update_fields: fields(writable),
  example: { name: "example", ports: [{ port: 80 }] },
};
const policy = {
  ...common,
  type: "retry_policy",
  title: "Retry policy",
  url: "/1.0/retry-policies/{name}",
  parent: "",
  event: "retry-policy",
};
const hook = {
  ...common,
  type: "profile_hook",
  title: "Profile hook",
  url: "/1.0/profiles/{name}/hooks/{hook}",
  parent: "profile",
  renamable: false,
  name_field: "listen_address",
  command: "profile hook",
  event: "profile-hook",
  columns: ["listen_address", "description"],
  create_fields: fields({ ...writable, listen_address: "string" }),
};
const defaults = { config: {}, description: "", enabled: false, weight: 0, tags: [], ports: [] };

/** Stores the resources of the mocked kinds by URL, and reports each change as an event. */
class MockServer {
  stored = new Map();
  version = 0;
  sockets = [];

  change(kind, verb, source, resource, context) {
    if (resource) this.stored.set(source, resource);
    else this.stored.delete(source);
    this.version++;
    const metadata = { action: `${kind.event}-${verb}`, source, context };
    for (const socket of this.sockets) socket.send(JSON.stringify({ type: "lifecycle", project: "default", metadata }));
  }

  /** The metadata of the response, or undefined for 404. */
  answer(kind, request) {
    const { pathname: path, searchParams } = new URL(request.url());
    const [method, body, had] = [request.method(), request.postDataJSON(), this.stored.get(path)];
    if (searchParams.has("plan")) return { possible: true, steps: [], restrictions: [], at_restart: [] };
    if (method === "GET" && !searchParams.has("recursion")) return had;
    if (method === "GET") return [...this.stored].filter(([url]) => url.startsWith(`${path}/`)).map(([, one]) => one);
    if (method === "DELETE") this.change(kind, "deleted", path);
    else if (method === "PUT") {
      assert.equal(request.headers()["if-match"], `"${this.version}"`);
      this.change(kind, "updated", path, { ...had, ...body });
    } else if (had) {
      this.stored.delete(path);
      this.change(kind, "renamed", path.replace(/[^/]+$/, body.name), { ...had, ...body }, { old_name: had.name });
    } else this.change(kind, "created", `${path}/${body[kind.name_field]}`, { ...defaults, ...body });
    return {};
  }

  /** `identity`: what the page is to take the user for. */
  async visit(address, identity) {
    const page = await newPage();
    const reply = (route, metadata) =>
      metadata === undefined
        ? route.fulfill({ status: 404, json: { type: "error", error: "Not found" } })
        : route.fulfill({ json: { type: "sync", metadata }, headers: { ETag: `"${this.version}"` } });
    const kinds = [...(await get("/1.0/metadata/resources")), policy, hook];
    await page.route("**/1.0/metadata/resources", (route) => reply(route, kinds));
    await page.route(/\/1\.0\/retry-policies/, (route) => reply(route, this.answer(policy, route.request())));
    await page.route(/\/1\.0\/profiles\/\w+\/hooks/, (route) => reply(route, this.answer(hook, route.request())));
    if (identity) {
      await page.route("**/1.0", async (route) => reply(route, { ...(await get("/1.0")), auth_user_method: "tls" }));
      await page.route("**/1.0/auth/identities/current", (route) => reply(route, identity));
    }
    await page.routeWebSocket(/\/1\.0\/events/, (socket) => this.sockets.push(socket));
    await page.goto(String(await relayLink()));
    await isLive(page);
    await goTo(page, address);
    return page;
  }
}

const heading = (page, name) => page.getByRole("heading", { name, exact: true }).waitFor();

scene("a new kind is in the navigation, and is created, edited, renamed and deleted", async () => {
  const server = new MockServer();
  const page = await server.visit("instances");
  await link(page, "Retry policies").click();
  await shows(page, "No retry policies");
  await button(page, "Create retry policy").click();
  await field(page, "Name").fill("slow");
  await page.getByRole("checkbox", { name: "Enabled" }).check();
  await field(page, "Weight").fill("7");
  await field(page, "Tags").fill("a b\n\nc\n");
  await field(page, "Ports").fill('[{"port": 443}]');
  await field(page, "Find or add a key").fill("user.note");
  await page.keyboard.press("Enter");
  await field(page, "user.note").fill("typed");
  await isAccessible(page, "the default form");
  await apply(page, "Create");
  const wanted = { name: "slow", enabled: true, weight: 7, tags: ["a b", "c"], ports: [{ port: 443 }] };
  const stored = () => server.stored.get("/1.0/retry-policies/slow");
  assert.deepEqual(stored(), { ...wanted, description: "", config: { "user.note": "typed" } });

  await heading(page, "slow");
  await field(page, "Weight").fill("8");
  server.change(policy, "updated", "/1.0/retry-policies/slow", { ...stored(), description: "by another user" });
  await page.waitForFunction(() => [...document.querySelectorAll("input")].some(({ value }) => /another/.test(value)));
  await button(page, "Review").click();
  await apply(page, "Apply");
  assert.deepEqual([stored().weight, stored().description], [8, "by another user"]);

  await button(page, "Rename").click();
  await field(dialog(page), "Name").fill("fast");
  await apply(page, "Rename");
  await heading(page, "fast");
  await link(page.locator("main"), "Retry policies").click();
  await row(page, "a b, c").waitFor();
  await choose(page, "Actions for fast", "Delete");
  await apply(page, "Delete");
  await shows(page, "No retry policies");
});

scene("a nested kind is a tab of its parent", async () => {
  await api("POST", "/1.0/profiles", { name: "parent" });
  const server = new MockServer();
  const page = await server.visit("profiles/parent");
  await link(page, "Hooks").click();
  assert.equal(await link(page, "Profile hooks").count(), 0);
  await button(page, "Create profile hook").click();
  await field(page, "Listen address").fill("192.0.2.1");
  await apply(page, "Create");
  await page.waitForURL("**/ui/profiles/parent/hooks/192.0.2.1");
  await field(page, "Description").fill("edited");
  await button(page, "Review").click();
  await apply(page, "Apply");
  assert.equal(server.stored.get("/1.0/profiles/parent/hooks/192.0.2.1").description, "edited");
  assert.equal(await button(page, "Rename").count(), 0);
  await button(page, "Delete").click();
  await shows(dialog(page), "troupe profile hook delete parent 192.0.2.1");
  await apply(page, "Delete");
  await shows(page, "No profile hooks");
  server.change(hook, "created", "/1.0/profiles/parent/hooks/192.0.2.2", { ...defaults, listen_address: "192.0.2.2" });
  await link(page, "192.0.2.2").waitFor();
  await api("DELETE", "/1.0/profiles/parent");
});

scene("a restricted client sees a kind that only administrators change, without its actions", async () => {
  const server = new MockServer();
  server.change(policy, "created", "/1.0/retry-policies/slow", { ...defaults, name: "slow" });
  const page = await server.visit("instances", { name: "tenant", type: "Client certificate (restricted)" });
  await link(page, "Retry policies").click();
  await link(page, "slow").waitFor();
  assert.equal(await page.getByRole("button", { name: /^(Create|Actions for)/ }).count(), 0);
  await link(page, "slow").click();
  assert.ok(await field(page, "Weight").isDisabled());
});

await curtain();
