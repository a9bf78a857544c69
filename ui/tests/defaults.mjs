// A create form shows the values that the new resource gets.
import assert from "node:assert/strict";
import {
  afterwards,
  api,
  apply,
  button,
  curtain,
  dialog,
  eventually,
  field,
  get,
  scene,
  shownIn,
  stage,
  tab,
  visit,
} from "./stage.mjs";

async function openForm(address, title) {
  const page = await visit(address);
  await button(page, title).first().click();
  return page;
}

const isPlanned = (page) => button(dialog(page), "Create").click({ trial: true });
const ipv4Of = async (page) => [await shownIn(page, "ipv4.address"), await shownIn(page, "ipv4.nat")];

scene("a new network shows its automatic subnet and NAT, without and with a plan", async () => {
  const [page, name] = [await openForm("networks", "Create network"), `d${stage.tag}`];
  assert.deepEqual(await ipv4Of(page), ["auto", "not set (true)"]);
  await field(page, "ipv4.address").fill("192.0.2.1/24");
  assert.equal(await shownIn(page, "ipv4.nat"), "not set (false)");
  await field(page, "Name").fill(name);
  await isPlanned(page);
  assert.equal(await shownIn(page, "ipv4.nat"), "not set (false)");
  await button(page, "Unset ipv4.address").click();
  await field(page, "ipv4.nat").selectOption("false");
  await isPlanned(page);
  await field(page, "ipv4.nat").selectOption({ label: "not set" });
  await isPlanned(page);
  assert.deepEqual(await ipv4Of(page), ["auto", "not set (true)"]);
  const ipv6Nat = await shownIn(page, "ipv6.nat");
  await apply(page, "Create");
  afterwards(() => api("DELETE", `/1.0/networks/${name}`));
  const { config } = await get(`/1.0/networks/${name}`);
  assert.equal(config["ipv4.nat"], "true");
  assert.equal(ipv6Nat, `not set (${config["ipv6.nat"] ?? false})`);
  await tab(page, "Configuration").click();
  await button(page, "Unset ipv4.address").click();
  assert.equal(await shownIn(page, "ipv4.address"), "none");
});

scene("a new pool shows the size of its plan", async () => {
  const page = await openForm("pools", "Create storage pool");
  await field(page, "Driver").selectOption("btrfs");
  await field(page, "Name").fill("planned");
  await isPlanned(page);
  assert.match(await shownIn(page, "Size"), /^\d+GiB$/);
});

scene("a new volume shows the default size of its pool", async () => {
  await api("POST", "/1.0/storage-pools", { name: "sized", driver: "dir", config: { "volume.size": "3GiB" } });
  afterwards(() => api("DELETE", "/1.0/storage-pools/sized"));
  const page = await openForm("volumes", "Create volume");
  await field(dialog(page), "Pool").selectOption("sized");
  await field(dialog(page), "Disk").check();
  await eventually(async () => assert.equal(await shownIn(page, "Size"), "3GiB"));
});

scene("a new project gets the features that the form shows", async () => {
  const page = await openForm("projects", "Create project");
  await field(page, "Name").fill("shown");
  await button(page, "Unset features.profiles").click();
  await field(page, "Find or add a key").fill("features.");
  const keys = await page.locator('[data-key^="features."] label').allInnerTexts();
  const shown = await Promise.all(keys.map((key) => shownIn(page, key)));
  await apply(page, "Create");
  afterwards(() => api("DELETE", "/1.0/projects/shown"));
  const { config } = await get("/1.0/projects/shown");
  assert.deepEqual(
    shown,
    keys.map((key) => config[key] ?? "not set (false)"),
  );
});

await curtain();
