// OVN networks in a cluster of one member. The browser's certificate is restricted to the project stage.own.
import assert from "node:assert/strict";
import { fitsItsWidth, isAccessible, isLoaded } from "./looks.mjs";
import { inProject, node } from "./ovn.mjs";
import {
  afterwards,
  api,
  apply,
  button,
  create,
  curtain,
  deleteInstances,
  dialog,
  eventually,
  field,
  get,
  goTo,
  isLive,
  link,
  named,
  newPage,
  order,
  row,
  scene,
  shows,
  stage,
  visit,
} from "./stage.mjs";

const [own, other, host] = [stage.own, stage.other, "default"].map(inProject);
const topology = `topology?project=${stage.own}`;
const options = (select) => select.locator("option").allInnerTexts();
const wires = (page, kind, count) =>
  eventually(async () => assert.equal(await page.locator(`.wire.${kind}`).count(), count, kind));

async function visitAsTenant(address) {
  const page = await newPage({ clientCertificates: [{ origin: stage.url, certPath: stage.crt, keyPath: stage.key }] });
  await page.goto(`${stage.url}/ui/${address}`);
  await isLive(page);
  return page;
}

async function deleteNetworks(project) {
  const networks = (await project.get("networks?recursion=1")).filter(({ type }) => type === "ovn");
  for (const { name } of networks)
    for (const collection of ["peers", "forwards", "load-balancers"])
      for (const url of await project.get(`networks/${name}/${collection}`))
        await api("DELETE", project.url(url.split("?")[0].slice("/1.0/".length)));
  for (const { name } of networks) await api("DELETE", project.url(`networks/${name}`));
}

async function cleanUp() {
  await deleteInstances();
  for (const project of [own, other, host]) await deleteNetworks(project);
}

async function checkLooks(page) {
  await isAccessible(page, "the topology");
  await page.emulateMedia({ colorScheme: "dark" });
  await isAccessible(page, "the topology, dark", ["color-contrast"]);
  await page.setViewportSize({ width: 320, height: 640 });
  await eventually(() => fitsItsWidth(page, "the topology"));
  await isAccessible(page, "the topology on a phone");
}

scene("a tenant creates a network and a peer, without access to the uplink", async () => {
  const page = await visitAsTenant(topology);
  await shows(page, "No networks yet");
  await button(page, "Create network").click();
  assert.deepEqual(await options(field(dialog(page), "Type")), ["ovn"]);
  await field(dialog(page), "Name").fill("front");
  await field(dialog(page), "ipv4.address").fill("10.1.0.1/24");
  await field(dialog(page), "ipv4.nat").selectOption("true");
  await apply(page, "Create");
  const { config } = await own.get("networks/front");
  await shows(page, config["volatile.network.ipv4.address"]);
  await shows(page.locator(".facts > div", { hasText: "Gateway chassis" }), "m1");
  await isAccessible(page, "an OVN network");

  await other.network("far", "10.9.0.1/24");
  await link(page, "Peers").click();
  await button(page, "Create network peer").click();
  await field(dialog(page), "Name").fill("partner");
  await field(dialog(page), "Target project").fill(stage.other);
  await field(dialog(page), "Target network").fill("far");
  await apply(page, "Create");
  await shows(page, "The peering starts when");
  await field(page, "Description").fill("theirs");
  await button(page, "Review").click();
  await apply(page, "Apply");
  await link(page, "Peers of front").click();
  await shows(row(page, "theirs"), "Pending");

  await other.peer("far", "back", "front", stage.own);
  await link(page, "Network topology").click();
  await node(page, "partner", `Peered with farin project ${stage.other}`).waitFor();
  await node(page, "front router", "Chassis: m1").waitFor();
  assert.equal(await node(page, "UPLINK").getAttribute("href"), null);
  assert.deepEqual(await page.getByRole("alert").allInnerTexts(), []);
  await node(page, "partner").click();
  await button(page, "Delete").click();
  await apply(page, "Delete");
  await shows(page, "No network peers");
});

scene("a tenant cannot change networks that the project inherits", async () => {
  const [{ fingerprint, ...certificate }] = (await get("/1.0/certificates?recursion=1")).filter(
    (one) => one.restricted,
  );
  const allow = (projects) => api("PUT", `/1.0/certificates/${fingerprint}`, { ...certificate, projects });
  await api("POST", "/1.0/projects", { name: "guests" });
  afterwards(() => api("DELETE", "/1.0/projects/guests"));
  await allow([stage.own, "guests"]);
  afterwards(() => allow([stage.own]));
  const page = await visitAsTenant("topology?project=guests");
  await node(page, stage.bridge).waitFor();
  assert.equal(await button(page, "Create network").count(), 0);
  await goTo(page, `networks/${stage.bridge}/configuration?project=guests`);
  await shows(page, "You have read-only access.");
});

scene("the diagram follows networks, instances, peers and listeners", async () => {
  const [web, db] = [named("web"), named("db")];
  const page = await visit(topology);
  await shows(page, "No networks yet");
  await own.network("front", "10.1.0.1/24");
  await own.network("back", "10.2.0.1/24", { network: "none", "ipv4.nat": "false" });
  await node(page, "UPLINK", "Physical").waitFor();
  await node(page, "front router", /203\.0\.113\.1\d\dChassis: m1/).waitFor();
  await node(page, "back router", "No uplink").waitFor();

  await own.instance(web, "front", { start: true });
  await node(page, web, "Runningeth0 · 10.1.0.2 · on m1").waitFor();
  const nested = { type: "nic", network: "front", nested: "eth0", vlan: "7" };
  await own.instance(db, "back", { devices: { eth1: nested } });
  await node(page, db, "Stoppedeth0 · 10.2.0.2").waitFor();
  await node(page, db, /eth1 · 10\.1\.0\.3.*VLAN 7 on eth0/).waitFor();
  await api("PUT", own.url(`instances/${web}/state`), { action: "stop", force: true });
  await node(page, web, "Stoppedeth0 · 10.1.0.2").waitFor();

  await own.peer("front", "to-back", "back");
  await node(page, "to-back", "Pending").waitFor();
  await wires(page, "pending", 1);
  await own.peer("back", "to-front", "front");
  await node(page, "to-back", "Peered with back").waitFor();
  await wires(page, "established", 1);
  await wires(page, "pending", 0);

  await own.post("networks/front/forwards", { listen_address: "198.51.100.1", config: { target_address: "10.1.0.2" } });
  await own.post("networks/front/load-balancers", { listen_address: "198.51.100.2" });
  await node(page, "198.51.100.1", /Forward.*to 10\.1\.0\.2/).waitFor();
  await node(page, "198.51.100.2", "Load balancer").waitFor();
  await checkLooks(page);

  for (const title of ["UPLINK", "front", "to-back", "198.51.100.1", "198.51.100.2", web]) {
    await node(page, title).press("Enter");
    await page.getByRole("heading", { name: title, exact: true }).waitFor();
    await isLoaded(page);
    assert.deepEqual(await page.getByRole("alert").allInnerTexts(), [], title);
    await page.goBack();
  }
  await api("DELETE", own.url(`instances/${web}`));
  await node(page, "front").waitFor();
  await node(page, web).waitFor({ state: "detached" });
});

scene("the diagram is drawn while OVN does not answer", async () => {
  await own.network("front", "10.1.0.1/24");
  await own.instance(named("web"), "front");
  await order("stop southbound");
  afterwards(() => order("start southbound"));
  const page = await visit(topology);
  await node(page, named("web"), "10.1.0.2").waitFor();
  await node(page, "front router", "Chassis: unknown").waitFor();
  await node(page, "front").click();
  await shows(page.locator(".facts > div", { hasText: "Gateway chassis" }), "unknown");
  assert.deepEqual(await page.getByRole("alert").allInnerTexts(), []);
});

scene("project default has bridges and OVN networks, and a member becomes a chassis", async () => {
  const name = await create("bridged", { start: true });
  const page = await visit("networks");
  await button(page, "Create network").click();
  assert.equal(await field(dialog(page), "Type").inputValue(), "bridge");
  await field(dialog(page), "Type").selectOption("ovn");
  await field(dialog(page), "Name").fill("shared");
  await field(dialog(page), "network").fill("UPLINK");
  await shows(dialog(page), "lxc network create shared --type=ovn network=UPLINK");
  assert.doesNotMatch(await dialog(page).innerText(), /--target/);
  await apply(page, "Create");
  for (const tab of ["Leases", "Explain ACLs", "Doctor", "Forwards", "Peers"]) {
    await link(page, tab).click();
    await isLoaded(page);
    assert.deepEqual(await page.getByRole("alert").allInnerTexts(), [], tab);
  }
  await link(page, "Network topology").click();
  await node(page, "shared router").waitFor();
  await node(page, name, /eth0 · 10\./).waitFor();
  assert.equal(await node(page, "UPLINK").count(), 1);
  await node(page, stage.bridge, "Bridge").click();
  await link(page, "Forwards").waitFor();
  assert.equal(await link(page, "Peers").count(), 0);

  await goTo(page, "cluster/members/m1");
  for (const wanted of [true, false]) {
    await page.getByRole("checkbox", { name: "Role ovn-chassis" }).setChecked(wanted);
    await button(page, "Review").click();
    await apply(page, "Apply");
    assert.equal((await get("/1.0/cluster/members/m1")).roles.includes("ovn-chassis"), wanted);
  }
});

scene("1,000 instances on 20 networks are collapsed, and can be expanded and filtered", async () => {
  const markup = '<img src=x onerror="alert(1)">';
  for (let number = 0; number < 20; number++) await own.network(`net${number}`, `10.${number + 1}.0.1/24`);
  await own.instance(named("model"), "net0");
  const model = await own.get(`instances/${named("model")}`);
  const instances = Array.from({ length: 1000 }, (_, number) => ({
    ...model,
    name: `c${number}`,
    expanded_devices: { [number === 0 ? markup : "eth0"]: { type: "nic", network: `net${number % 20}` } },
  }));
  const page = await visit();
  await page.route(
    (url) => url.pathname === "/1.0/instances",
    (route) => route.fulfill({ json: { type: "sync", metadata: instances } }),
  );
  await goTo(page, topology);
  await shows(page, "20 networks, 1,000 instances");
  await node(page, "c0", markup).waitFor();
  assert.equal(await page.locator(".topology .node").count(), 1 + 20 * 8);
  await node(page, "Show 45 more").first().press("Enter");
  await node(page, "c100").and(page.locator(":focus")).waitFor();
  await node(page, "Show fewer").press("Enter");
  await node(page, "c100").waitFor({ state: "detached" });
  await node(page, "Show 45 more").and(page.locator(":focus")).waitFor();
  await field(page, "Filter instances").fill("c999");
  await node(page, "c999").waitFor();
  assert.equal(await page.locator(".node.container").count(), 1);
});

await curtain(cleanUp);
