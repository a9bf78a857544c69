// The forms that create a pool. The drivers, disks and pools of the server are replaced, so no disk is touched.
import assert from "node:assert/strict";
import {
  apply,
  button,
  curtain,
  dialog,
  field,
  get,
  goTo,
  isLive,
  newPage,
  relayLink,
  row,
  scene,
  shows,
} from "./stage.mjs";

const free = { size: 2 ** 40, type: "scsi", read_only: false, mounted: false, partitions: [] };
const disks = [
  { ...free, id: "vdb" },
  { ...free, id: "sda", partitions: [{ id: "sda1" }] },
  { ...free, id: "sdb", model: "Fast SSD" },
  { ...free, id: "sdc", read_only: true },
  { ...free, id: "sdd", mounted: true },
  { ...free, id: "sde", size: 0 },
  { ...free, id: "sr0", type: "cdrom" },
];

/** Returns the page, and the list that collects the pools it creates. */
async function visitHost(drivers, pools = []) {
  const [page, created, server] = [await newPage(), [], await get("/1.0")];
  server.environment.storage_supported_drivers = drivers.map((Name) => ({ Name }));
  const reply = (route, metadata) => route.fulfill({ json: { type: "sync", metadata } });
  await page.route("**/1.0", (route) => reply(route, server));
  await page.route("**/1.0/resources", (route) => reply(route, { storage: { disks } }));
  await page.route(/\/1\.0\/storage-pools(\/\w+)?(\?|$)/, (route) => {
    const { pathname, searchParams } = new URL(route.request().url());
    if (searchParams.has("plan")) return reply(route, { possible: true, steps: [], restrictions: [], at_restart: [] });
    if (route.request().method() === "GET") return reply(route, pathname.endsWith("pools") ? pools : pools[0]);
    created.push(route.request().postDataJSON());
    return reply(route, {});
  });
  await page.goto(String(await relayLink()));
  await isLive(page);
  return [page, created];
}

async function openForm(page) {
  await goTo(page, "pools");
  await button(page, "Create storage pool").first().click();
  await field(page, "Name").fill("new");
}

const tick = (page, name) => dialog(page).getByRole("checkbox", { name });
const all = ["btrfs", "dir", "lvm", "zfs"];

scene("the default is zfs, btrfs or dir, and missing packages are named", async () => {
  for (const [drivers, preferred, missing] of [
    [[...all, "ceph"], "zfs", 0],
    [["btrfs", "dir", "lvm"], "btrfs", 2],
    [["lvm", "dir"], "dir", 3],
  ]) {
    const [page] = await visitHost(drivers);
    await button(page, "Set up storage and network").click();
    assert.equal(await field(page, "Storage").inputValue(), preferred);
    assert.deepEqual(await field(page, "Storage").locator("option").allTextContents(), drivers);
    assert.equal(
      await dialog(page)
        .getByText(/^For \w+, install /)
        .count(),
      missing,
    );
    if (missing) await shows(dialog(page), "For zfs, install zfsutils-linux and zfs-dkms from contrib.");
  }
});

scene("the set-up offers free disks, and wipes only the one that was ticked", async () => {
  const [page] = await visitHost(["btrfs", "dir", "zfs"]);
  await button(page, "Set up storage and network").click();
  const location = field(page, "Location");
  await location.selectOption("/dev/vdb");
  assert.deepEqual(await location.locator("option", { hasText: "/dev/" }).allTextContents(), [
    "Disk /dev/sdb (Fast SSD, 1.0 TiB)",
    "Disk /dev/vdb (1.0 TiB)",
  ]);
  await tick(page, "Wipe the disk").check();
  await shows(dialog(page), "lxc storage create default zfs source=/dev/vdb source.wipe=true");
  await location.selectOption("/dev/sdb");
  await shows(dialog(page), /lxc storage create default zfs source=\/dev\/sdb$/m);
  await location.selectOption("device");
  await field(page, "Device path").fill("/dev/sda1");
  await tick(page, "Wipe the disk").check();
  await field(page, "Device path").fill("/dev/sda2");
  assert.equal(await tick(page, "Wipe the disk").isChecked(), false);
});

scene("each location becomes the keys of its driver", async () => {
  const [page, created] = await visitHost(all);
  const create = async (driver, location, fill, config) => {
    await openForm(page);
    await field(page, "Size").fill("99"); // for zfs: it must not reach another driver or location
    if (driver !== "zfs") await field(page, "Driver").selectOption(driver);
    await field(page, "Location").selectOption(location);
    await fill();
    await apply(page, "Create");
    assert.deepEqual(created.pop(), { name: "new", driver, config });
  };
  const required = (label, text, message) => async () => {
    await shows(dialog(page), message);
    assert.ok(await button(dialog(page), "Create").isDisabled());
    await field(page, label).fill(text);
  };
  const source = (label, text) => required(label, text, "Enter where the pool is stored.");
  await create("btrfs", "loop", () => {}, {});
  await create("zfs", "existing", source("ZFS pool or dataset", "tank/a"), { source: "tank/a" });
  await create("dir", "loop", required("Size", "20", "Enter the size."), { size: "20GiB" });
  const sharedThick = async () => {
    await source("Volume group", "vg0")();
    await tick(page, "other logical volumes").check();
    await tick(page, "Thin provisioning").uncheck();
  };
  await create("lvm", "existing", sharedThick, {
    source: "vg0",
    "lvm.vg.force_reuse": "true",
    "lvm.use_thinpool": "false",
  });
});

scene("an unavailable pool is marked in the list and on its page", async () => {
  const pool = { name: "late", driver: "zfs", status: "Unavailable", description: "", config: {}, used_by: [] };
  const [page] = await visitHost(all, [pool]);
  await goTo(page, "pools");
  await shows(row(page, "late").locator(".badge.bad"), "Unavailable");
  await goTo(page, "pools/late");
  await page.getByRole("heading", { name: "late" }).waitFor();
  await shows(page.locator(".badge.bad"), "Unavailable");
});

await curtain();
