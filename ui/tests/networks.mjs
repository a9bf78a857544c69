// ACLs, load balancers, zone records and the network doctor.
import assert from "node:assert/strict";
import { fitsItsWidth, isAccessible, showsAllColumns } from "./looks.mjs";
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
  link,
  row,
  scene,
  shownIn,
  shows,
  visit,
} from "./stage.mjs";

const network = (await get("/1.0/profiles/default")).devices.eth0.network;
const networkUrl = `/1.0/networks/${network}`;
const guest = (await get(networkUrl)).config["ipv4.address"].replace(/1\/24$/, "9");

async function save(page) {
  await button(page, "Review").click();
  await apply(page, "Apply");
}

scene("a rule is added to an ACL, and explains a packet", async () => {
  const page = await visit("network-acls");
  await button(page, "Create network ACL").first().click();
  await field(dialog(page), "Name").fill("web");
  await apply(page, "Create");
  await button(page, "Add ingress rule").click();
  await field(page, "Protocol").selectOption("tcp");
  await field(page, "Destination port").fill("80,443");
  await isAccessible(page, "the rules of an ACL");
  await save(page);
  const rule = { action: "allow", protocol: "tcp", destination_port: "80,443", state: "enabled" };
  assert.deepEqual((await get("/1.0/network-acls/web")).ingress, [rule]);
  await link(page, "Log").click();
  await shows(page, "No logged packets");

  await api("PATCH", networkUrl, { config: { "security.acls": "web" } });
  await goTo(page, `networks/${network}`);
  await link(page, "Explain ACLs").click();
  await field(page, "Source address").fill("192.0.2.7");
  await field(page, "Destination address").fill(guest);
  await field(page, "Destination port").fill("443");
  await button(page, "Explain").click();
  await shows(page, "allow: rule 1 of ACL web");
  await api("PATCH", networkUrl, { config: { "security.acls": "" } });
  await shows(page, "no ACL applies");
  await api("DELETE", "/1.0/network-acls/web");
  await link(page, "Doctor").click();
  await shows(page, `The bridge ${network} is up`);
  await isAccessible(page, "the doctor");
});

scene("a load balancer gets a backend and a port, and shows their health", async () => {
  const url = `${networkUrl}/load-balancers/192.0.2.2`;
  await api("POST", `${networkUrl}/load-balancers`, {
    listen_address: "192.0.2.2",
    config: { "healthcheck.timeout": "1" },
  });
  const page = await visit(url.slice("/1.0/".length));
  await button(page, "Add backend").click();
  await field(page, "Name").fill("one");
  await field(page, "Target address").fill(guest);
  await button(page, "Add port").click();
  await field(page, "Listen port").fill("80");
  await field(page, "one").check();
  await save(page);
  assert.deepEqual((await get(url)).ports[0].target_backend, ["one"]);
  await link(page, "Health").click();
  await row(page, "offline").waitFor();
  await api("DELETE", url);
});

scene("a zone record gets an entry", async () => {
  await api("POST", "/1.0/network-zones", { name: "example.net" });
  await api("POST", "/1.0/network-zones/example.net/records", { name: "www" });
  const page = await visit("network-zones/example.net/records/www");
  await button(page, "Add entry").click();
  await field(page, "Value").first().fill("192.0.2.80");
  await field(page, "TTL in seconds (0: default)").fill("60");
  await save(page);
  const { entries } = await get("/1.0/network-zones/example.net/records/www");
  assert.deepEqual(entries, [{ type: "A", ttl: 60, value: "192.0.2.80" }]);
  await api("DELETE", "/1.0/network-zones/example.net");
});

async function createAcl(name, ingress = []) {
  await api("POST", "/1.0/network-acls", { name, ingress });
  afterwards(() => api("DELETE", `/1.0/network-acls/${name}`));
}

const ingressDefault = "security.acls.default.ingress.action";
const setAcls = (names, action) =>
  api("PATCH", networkUrl, { config: { "security.acls": names, [ingressDefault]: action } });
const cellsOf = async (page, text) => {
  await row(page, text).waitFor();
  return (await row(page, text).locator("td").allTextContents()).slice(0, 5);
};

scene("ten rules fit a laptop's screen, and are edited and removed in their table", async () => {
  const open = { action: "allow", protocol: "tcp", state: "enabled" };
  const rules = Array.from({ length: 10 }, (_, at) => ({ ...open, destination_port: `${8000 + at}` }));
  await createAcl("ten", rules);
  const page = await visit("network-acls/ten", { viewport: { width: 1366, height: 768 } });
  assert.deepEqual(await cellsOf(page, "8001"), ["2", "allow", "tcp", "any", "any, port 8001"]);
  const { y, height } = await row(page, "Default").boundingBox();
  assert.ok(y + height < 768);
  await button(page, "Edit rule 2").click();
  assert.equal(await shownIn(page, "Source"), "any");
  const source = "10.0.0.0/8,192.0.2.0/24,198.51.100.0/24,203.0.113.0/24,2001:db8::/32";
  await field(page, "Source").fill(source);
  await showsAllColumns(page, "the rules");
  await button(page, "Remove rule 1").click();
  await save(page);
  assert.deepEqual((await get("/1.0/network-acls/ten")).ingress, [{ ...rules[1], source }, ...rules.slice(2)]);
  await page.setViewportSize({ width: 320, height: 640 });
  await fitsItsWidth(page, "the rules");
});

scene("an ACL shows the default actions of its networks and NICs", async () => {
  await createAcl("used");
  const page = await visit("network-acls/used");
  assert.deepEqual(await cellsOf(page, "Default"), ["Default", "reject", "any", "any", "any"]);
  afterwards(() => setAcls("", ""));
  await setAcls("used", "drop");
  await shows(row(page, `On network ${network}`), "drop");
  afterwards(deleteInstances);
  const name = await create("open", { devices: { eth0: { type: "nic", network, [ingressDefault]: "allow" } } });
  await shows(row(page, `On eth0 of ${name}`), "allow");
  await link(page, "Egress").click();
  await shows(row(page, `On network ${network}`), "reject");
});

scene("ACLs are attached to a network and detached by check boxes", async () => {
  await createAcl("first");
  await createAcl("second");
  afterwards(() => setAcls("", ""));
  const page = await visit(`networks/${network}/configuration`);
  assert.equal(await shownIn(page, "Default egress action"), "not set (allow)");
  await field(page, "first").check();
  await field(page, "second").check();
  assert.equal(await shownIn(page, "Default egress action"), "not set (reject)");
  await field(page, "Default ingress action").selectOption("drop");
  assert.equal(await field(page, "security.acls").count(), 0);
  await save(page);
  const { config } = await get(networkUrl);
  assert.deepEqual([config["security.acls"], config[ingressDefault]], ["first,second", "drop"]);
  await page.getByRole("checkbox", { name: "first", checked: true }).click();
  await field(page, "second").uncheck();
  await save(page);
  assert.equal((await get(networkUrl)).config["security.acls"], undefined);
});

scene("a target suggests the instances on the network, and a name is sent to the server", async () => {
  afterwards(deleteInstances);
  const name = await create("target");
  await create("apart", { devices: { eth0: { type: "none" } } });
  for (const [list, noun, entry] of [
    ["forwards", "forward", "port"],
    ["load-balancers", "load balancer", "backend"],
  ]) {
    const page = await visit(`networks/${network}/${list}`);
    await button(page, `Create network ${noun}`).click();
    await field(page, "Listen address").fill("192.0.2.3");
    await button(page, `Add ${entry}`).click();
    await shows(page, "NAME or PROJECT/NAME");
    const target = field(page, "Target address");
    const suggested = () => target.evaluate((one) => [...one.list.options].map(({ value }) => value));
    await eventually(async () => assert.deepEqual(await suggested(), [name]));
    const planned = page.waitForRequest((one) => one.postData()?.includes(`"target_address":"default/${name}"`));
    await target.fill(`default/${name}`);
    await planned;
  }
});

await curtain();
