import assert from "node:assert/strict";
import { apply, button, curtain, dialog, field, get, scene, shows, stage, visit } from "./stage.mjs";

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

await curtain();
