// An application container, from its registry to its output and a published port.
import assert from "node:assert/strict";
import { apply, button, curtain, dialog, field, get, scene, shows, stage, tab, visit } from "./stage.mjs";

scene("an image of a registry runs, shows its output and gets a port", async () => {
  const page = await visit("create");
  // The servers that the page knows by itself are not to be asked by a test.
  await page.evaluate(() => localStorage.setItem("troupe.image-server", '""'));
  await page.reload();
  await page.getByRole("radio", { name: "Image server", exact: true }).check();
  await field(page, "Server").selectOption({ label: "OCI registry (docker:)" });
  await field(page, "Image reference").fill(`${stage.registry}/team/shop:2`);
  await button(page, "Create and start").click();
  await page.getByRole("heading", { name: "shop-1", exact: true }).waitFor();
  assert.equal((await get("/1.0/instances/shop-1")).config["image.oci.reference"], "team/shop:2");

  await button(page, "Forward a port").click();
  await field(dialog(page), "Port of the host").fill(String(stage.port));
  await field(dialog(page), "Port of the instance").fill("80");
  await field(dialog(page), "Address of the host").fill("127.0.0.1");
  await apply(page, "Apply");

  await tab(page, "Logs").click();
  await shows(page.locator("pre.log"), "the shop is open");
  assert.equal(await (await fetch(`http://127.0.0.1:${stage.port}/hostname`)).text(), "shop-1\n");
});

await curtain();
