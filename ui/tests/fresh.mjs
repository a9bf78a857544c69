import assert from "node:assert/strict";
import { api, apply, button, curtain, dialog, field, get, row, scene, shows, stage, visit } from "./stage.mjs";

scene("a server without a pool is set up by the page", async () => {
  const page = await visit();
  await button(page, "Set up storage and network").click();
  await field(page, "Storage").selectOption("dir");
  await field(page, "Bridge").fill(stage.bridge);
  await shows(dialog(page), `lxc network create ${stage.bridge}`);
  await apply(page, "Set up");
  await page.locator(".notice").waitFor({ state: "detached" });
  assert.deepEqual((await get("/1.0/profiles/default")).devices, {
    root: { type: "disk", path: "/", pool: "default" },
    eth0: { type: "nic", name: "eth0", network: stage.bridge },
  });
});

scene("it founds a cluster", async () => {
  await api("PATCH", "/1.0", { config: { "core.https_address": `127.0.0.1:${stage.port}` } });
  const page = await visit("cluster");
  await button(page, "Create a cluster").click();
  await field(page, "Member name of this server").fill("first");
  await apply(page, "Create");
  await shows(row(page, "first"), "Online");
});

await curtain();
