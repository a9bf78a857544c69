// The page is at m1, of two members. The disk of m2 holds a file system.
import assert from "node:assert/strict";
import { isAccessible } from "./looks.mjs";
import { apply, button, choose, curtain, dialog, field, get, row, scene, shows, stage, visit } from "./stage.mjs";

async function chooseDisk(page, member) {
  const path = stage.disks[member];
  await field(page, `Other block devices of ${member}`).fill(path);
  await page.keyboard.press("Enter");
  await page
    .getByRole("group", { name: `Ceph disks of ${member}` })
    .getByLabel(path)
    .check();
}

scene("a cloud is created, maintained and deleted", async () => {
  const page = await visit("cloud");
  const member = row(page.getByRole("table", { name: "Members", exact: true }), "m2");
  await button(page, "Set up a cloud").click();
  for (const name of ["m1", "m2"]) {
    await chooseDisk(page, name);
    await field(page, `Interface of ${name}`).selectOption("ext");
  }
  await field(page, "Create a CephFS for shared volumes").uncheck();
  await field(page, "IPv4 gateway").fill(stage.ovn.ipv4_gateway);
  await field(page, "IPv4 range for routers").fill(stage.ovn.ipv4_range);
  await shows(dialog(page), "holds data (ext4); name it for wiping");
  assert(await button(dialog(page), "Create").isDisabled());
  await field(page, `Wipe ${stage.disks.m2} of m2`).check();
  await shows(dialog(page), "is WIPED of ext4");
  await isAccessible(page, "the form");
  await button(dialog(page), "Create").click();
  await shows(dialog(page), /^\[\d+\/\d+\] /);
  await dialog(page).waitFor({ state: "detached" });
  await shows(member, "Online");
  assert.equal((await get("/1.0/profiles/default")).devices.root.pool, "remote");
  await isAccessible(page, "the cloud");

  const { osd } = (await get("/1.0/cloud")).members[1].disks[0];
  await shows(row(page, `osd.${osd}`), /of 8(\.0+)? GiB/);
  await choose(page, `Actions for osd.${osd}`, "Replace");
  stage.disks.m2 = stage.spare;
  await chooseDisk(page, "m2");
  await apply(page, "Replace");
  await shows(row(page, `m2:${stage.spare}`), /active/i);

  await choose(page, "Actions for m2", "Start maintenance");
  await apply(page, "Start maintenance");
  await shows(member, "Maintenance");
  await choose(page, "Actions for m2", "End maintenance");
  await apply(page, "End maintenance");
  await shows(member, "Online");

  await button(page, "Delete the cloud").click();
  await shows(dialog(page), `m2: ${stage.disks.m2} is ERASED`);
  await apply(page, "Delete the cloud");
  await shows(page, "No cloud");
});

await curtain();
