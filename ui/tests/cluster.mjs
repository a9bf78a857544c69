// The page is at m1, of three members.
import assert from "node:assert/strict";
import { isAccessible, isLoaded } from "./looks.mjs";
import {
  api,
  apply,
  button,
  choose,
  create,
  curtain,
  deleteInstances,
  dialog,
  eventually,
  field,
  get,
  goTo,
  link,
  named,
  order,
  row,
  scene,
  shows,
  stage,
  visit,
} from "./stage.mjs";

const atOther = (method, path, body) => api(method, path, body, { dir: stage.other });

scene("an instance on another member: made, followed, entered and moved", async () => {
  const name = named("far");
  const page = await visit("create");
  await field(page, "Name").fill(name);
  await field(page, "Member").selectOption("m2");
  await shows(page, "--target m2");
  await button(page, "Create and start").click();
  await shows(page, /^10\.\d+\.\d+\.\d+\/24$/);
  await link(page, "Terminal").click();
  await isLoaded(page);
  await page.keyboard.type("echo far-$((6 * 7))\n");
  await shows(page.locator(".xterm-rows"), "far-42");
  await goTo(page, "instances");
  for (const [action, status] of [
    ["freeze", "Paused"],
    ["unfreeze", "Running"],
    ["stop", "Stopped"],
  ]) {
    await atOther("PUT", `/1.0/instances/${name}/state`, { action, force: true });
    await create(`after-${action}`); // by the time it is shown, the page has read what it was going to
    await row(page, `after-${action}`).waitFor();
    await shows(row(page, name), status);
  }
  await choose(page, `Actions for ${name}`, "Move");
  await field(page, "From m2 to").selectOption("m3");
  await apply(page, "Move");
  await shows(row(page, name), "m3");
});

scene("the overview has every member, and the usage history of each", async () => {
  await api("PATCH", "/1.0", { config: { "metrics.history.interval": "1" } });
  await create("counted", { start: true }, "?target=m3");
  await eventually(async () => assert.notDeepEqual((await get("/1.0/usage?target=m2")).points, []));
  await api("PATCH", "/1.0", { config: { "metrics.history.interval": "" } });
  const page = await visit("");
  await shows(page, "3 of 3 members online");
  await shows(row(page, "m3"), "1 of 1");
  await Promise.all([page.waitForResponse(/usage.*target=m2/), field(page, "Usage of member").selectOption("m2")]);
  await shows(page.locator(".chart", { hasText: "Memory" }).locator("b"), /iB/);
  await isAccessible(page, "the overview of a cluster");
});

scene("members: one goes and comes, one is evacuated, a pool and a token are made", async () => {
  const page = await visit("cluster");
  await row(page, "m3").waitFor();
  await isAccessible(page, "the cluster");
  await api("PATCH", "/1.0", { config: { "cluster.offline_threshold": "3" } });
  await order("kill m3");
  await shows(row(page, "m3"), "Offline");
  await order("start m3");
  await shows(row(page, "m3"), "Online");
  await api("PATCH", "/1.0", { config: { "cluster.offline_threshold": "" } });
  await choose(page, "Actions for m2", "Evacuate");
  await apply(page, "Evacuate");
  await choose(page, "Actions for m2", "Restore");
  await apply(page, "Restore");
  await shows(row(page, "m2"), "Online");

  await button(page, "Add member").click();
  await field(page, "Name").fill("m4");
  await button(page, "Create token").click();
  const token = (await dialog(page).locator("pre", { hasText: "join" }).innerText()).split(" ").at(-1);
  assert.equal(JSON.parse(atob(token)).server_name, "m4");
  await page.keyboard.press("Escape");
  await choose(page, "Actions for the token of m4", "Revoke");
  await apply(page, "Revoke");
  await row(page, "m4").waitFor({ state: "detached" });

  await link(page, "m2").click();
  await field(page, "scheduler.instance").selectOption("manual");
  await button(page, "Review").click();
  await apply(page, "Apply");
  assert.deepEqual((await get("/1.0/cluster/members/m2")).config, { "scheduler.instance": "manual" });
  await goTo(page, "pools");
  await button(page, "Create storage pool").click();
  await field(page, "Name").fill("second");
  await field(page, "Driver").selectOption("dir");
  await apply(page, "Create");
  assert.equal((await atOther("GET", "/1.0/storage-pools/second")).status, "Created");
  await goTo(page, "volumes");
  await button(page, "Create volume").click();
  await field(page, "Name").fill("there");
  await field(page, "Member").selectOption("m2");
  await apply(page, "Create");
  await shows(row(page, "there"), "on m2");
  await choose(page, "Actions for there", "Delete");
  await apply(page, "Delete");
});

await curtain(deleteInstances);
