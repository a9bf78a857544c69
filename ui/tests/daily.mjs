// Running a server from the page: the overview, the daily jobs, undo, backups, shells, and that nothing typed is lost.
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
  lxc,
  named,
  row,
  scene,
  shows,
  stage,
  tab,
  visit,
} from "./stage.mjs";

const instance = (name) => get(`/1.0/instances/${name}`);
const radio = (page, name) => page.getByRole("radio", { name, exact: true });
const tray = (page) => page.getByRole("complementary", { name: "Work in progress" });

async function enter(page, line, answer) {
  await isLoaded(page);
  await page.locator(".xterm").click();
  await page.keyboard.type(`${line}\n`);
  await shows(page.locator(".xterm-rows"), answer);
}

scene("the overview is the first page, and leads to a failed start", async () => {
  const [broken] = [await create("broken"), await create("well", { start: true })];
  const page = await visit("");
  await link(page, "1 running").waitFor();
  await api("PUT", `/1.0/instances/${broken}/state`, { action: "start" }).catch(() => undefined);
  await link(page.locator(".tile", { hasText: "Needs attention" }), broken).click();
  await shows(page, "The last start failed");
  await button(page, "Manual").click();
  await shows(dialog(page), "Create and manage instances");
  await isAccessible(page, "the manual");
  await page.goBack();
  await dialog(page).waitFor({ state: "detached" });
});

scene("the daily jobs have forms, and the timeline reverts one", async () => {
  const name = await create("daily", { start: true, config: { "limits.memory": "256MiB" } });
  const page = await visit(`instances/${name}`);
  const job = async (opener, fields) => {
    await button(page, opener).click();
    for (const [label, value] of Object.entries(fields)) await field(dialog(page), label).fill(value);
    await apply(page, "Apply");
  };
  await job("Change CPUs and memory", { CPUs: "1", Memory: "1" });
  await job("Resize the disk", { "New size": "1G" });
  await job("Add a disk", { Size: "100m" });
  await job("Forward a port", {
    "Port of the host": String(stage.port),
    "Port of the instance": "80",
    "Address of the host": "127.0.0.1",
  });
  await job("Add a NIC", {});
  await job("Edit tags", { Tags: "shop prod" });
  const { config, devices } = await instance(name);
  assert.deepEqual(
    [config["limits.memory"], config["user.tags"], devices.root.size, devices.port0.connect, devices.eth1.network],
    ["1GiB", "shop,prod", "1GiB", "tcp:127.0.0.1:80", stage.bridge],
  );
  assert.match(await lxc("exec", name, "--", "cat", "/proc/mounts"), / \/mnt\/data /);
  await page
    .locator(".chart .mark title", { hasText: "limits.memory 256MiB → 1GiB" })
    .first()
    .waitFor({ state: "attached" });

  await tab(page, "Timeline").click();
  await row(page, "limits.memory 256MiB → 1GiB").getByRole("button").click();
  await button(page, "Revert").click();
  await dialog(page).locator("ins", { hasText: "256MiB" }).waitFor();
  await apply(page, "Revert");
  assert.equal((await instance(name)).config["limits.memory"], "256MiB");

  await api("POST", `/1.0/instances/${name}/snapshots`, {});
  await choose(page, "More actions", "Delete");
  await shows(dialog(page), new RegExp(`Deletes ${name}, 1 snapshot.* Volume ${name}-disk0 stays`));
  assert.ok(await button(dialog(page), "Delete").isDisabled());
  await field(page, "Type the name to confirm").fill(name);
  await apply(page, "Delete");
  await api("DELETE", `/1.0/storage-pools/default/volumes/custom/${name}-disk0`);
});

scene("the list groups by tags, finds an address, and starts from its row", async () => {
  const [web, db] = [
    await create("web", { start: true, config: { "user.tags": "shop" } }),
    await create("db", { source: { type: "image", alias: "busybox" } }),
  ];
  const address = await eventually(
    async () =>
      (await get(`/1.0/instances/${web}/state`)).network.eth0.addresses.find(({ family }) => family === "inet").address,
  );
  const page = await visit(`instances?q=${address}`);
  await shows(page, "1 of 2 instances");
  await field(page, "Filter instances").fill("");
  await field(page, "Grouping").selectOption("tag");
  await link(page.getByRole("table", { name: "Instances: shop" }), web).waitFor();
  await button(page, `Start ${db}`).click();
  await apply(page, "Start");
  await link(page, `Terminal of ${db}`).waitFor();
  await choose(page, `Actions for ${web}`, "Rename");
  await field(dialog(page), "Name").fill(named("shop"));
  await apply(page, "Rename");
  assert.equal((await instance(named("shop"))).status, "Running");
});

scene("backups: a schedule, a note, an export, and both restores", async () => {
  const name = await create("kept", { source: { type: "image", alias: "busybox" } });
  const page = await visit("backups");
  await choose(page, `Actions for ${name}`, "Schedule snapshots");
  await field(page, "Take a snapshot").selectOption({ label: "Every week" });
  await apply(page, "Apply");
  await shows(row(page, name), "Every week");
  await choose(page, `Actions for ${name}`, "Take snapshot");
  await field(page, "Note").fill("Known good");
  await apply(page, "Take snapshot");
  await choose(page, `Actions for ${name}`, "Export");
  const [download] = await Promise.all([page.waitForEvent("download"), apply(page, "Export")]);
  assert.match(download.suggestedFilename(), /-export-\d+\.tar\.gz$/);

  await api("PATCH", `/1.0/instances/${name}`, { config: { "limits.memory": "1GiB" } });
  await choose(page, `Actions for ${name}`, "Restore a snapshot");
  await shows(row(page, "snap0"), "Known good");
  await choose(page, "Actions for snap0", "Restore");
  await dialog(page).locator("li", { hasText: "limits.memory" }).locator("del").waitFor();
  await page.getByLabel("Take a snapshot first").check();
  await apply(page, "Restore");
  assert.equal((await get(`/1.0/instances/${name}/snapshots/snap1`)).config["limits.memory"], "1GiB");
  await tab(page, "Backups").click();
  await row(page, "export-").getByRole("button").click();
  await button(page, "Restore").click();
  await field(dialog(page), "Name").fill(named("back"));
  await apply(page, "Restore");
  assert.equal(
    (await get(`/1.0/instances/${named("back")}/snapshots/snap0`)).config["user.snapshot_description"],
    "Known good",
  );
});

scene("a backup job is created, run, and restored from", async () => {
  const name = await create("stored", { source: { type: "image", alias: "busybox" } });
  const page = await visit("backups/backup-jobs");
  await button(page, "Create backup job").click();
  for (const [label, value] of Object.entries({
    Name: "nightly",
    Location: `${stage.home}/repository`,
    Password: "secret",
    "Repeat the password": "typo",
    Instances: name,
  }))
    await field(dialog(page), label).fill(value);
  await shows(dialog(page), "same password twice");
  await field(page, "Repeat the password").fill("secret");
  await field(page, "Run").selectOption({ label: "Every month" });
  await apply(page, "Create");
  await button(page, "Run now").click();
  await apply(page, "Run now");
  await choose(page, `Actions for ${name}`, "Restore");
  await field(dialog(page), "Name").fill(named("again"));
  await apply(page, "Restore");
  assert.equal((await instance(named("again"))).config["image.os"], "BusyBox");
  const id = (await get("/1.0/backup-jobs/nightly/backups"))[0].id.slice(0, 8);
  await api("PATCH", `/1.0/instances/${name}`, { config: { "user.later": "yes" } });
  const points = await visit("backups");
  await shows(row(points, named("again")), "nprotected");
  await row(points, name).getByRole("link").click();
  await choose(points, `Actions for ${id}`, "Restore");
  await points.getByLabel(`Replace ${name}`).check();
  await apply(points, "Restore");
  assert.equal((await instance(name)).config["user.later"], undefined);
  await choose(points, `Actions for ${id}`, "Browse files");
  await button(points, "etc/").click();
  const [file] = await Promise.all([points.waitForEvent("download"), choose(points, "Actions for passwd", "Download")]);
  assert.match(String(await (await file.createReadStream()).toArray()), /^root:/);
  await api("DELETE", "/1.0/backup-jobs/nightly");
});

scene("shells outlive a reload, several to an instance, also in their own window", async () => {
  const name = await create("shells", { start: true });
  const page = await visit(`instances/${name}/terminal`);
  await enter(page, "word=first; echo set-$word", "set-first");
  await page.reload();
  await enter(page, "echo still-$word", "still-first");
  await choose(page, "Shells", "New shell");
  await eventually(async () => assert.equal(await link(tray(page), `Shell in ${name}`).count(), 2));
  await enter(page, "echo other-$word-", "other--");
  await link(page, "Images").click();
  await link(tray(page), `Shell in ${name}`).first().click();
  await enter(page, "echo again-$word", "again-first");
  const [own] = await Promise.all([
    page.waitForEvent("popup"),
    button(page, "Shells (2)")
      .click()
      .then(() => button(page, "Open in its own window").click()),
  ]);
  await own.locator(".xterm").waitFor();
  await own.locator(".cover").waitFor({ state: "detached" });
  await own.keyboard.type("echo alone-$word; exit\n");
  await shows(own.locator(".xterm-rows"), "alone-first");
  await eventually(async () => assert.equal(await link(tray(page), `Shell in ${name}`).count(), 1));
});

scene("a console that another window has says so", async () => {
  const name = await create("console", { start: true });
  const [first, second] = [await visit(`instances/${name}/console`), await visit()];
  await isLoaded(first);
  await goTo(second, `instances/${name}/console`);
  await Promise.any([first, second].map((page) => shows(page.locator(".cover"), /in use|another client/)));
});

scene("a question in a console's log gets no answer", async () => {
  const name = await create("asking", { start: true });
  await lxc("exec", name, "--", "sh", "-c", "printf 'where\\033[6n' >/dev/console");
  const [page, sent] = [await visit(), []];
  page.on("websocket", (socket) =>
    socket.on("framesent", ({ payload }) => typeof payload !== "string" && sent.push(String(payload))),
  );
  await goTo(page, `instances/${name}/console`);
  await shows(page.locator(".xterm-rows"), "where");
  await page.locator(".xterm").click();
  await page.keyboard.type("x");
  await eventually(() => assert.ok(sent.includes("x")));
  assert.deepEqual(sent, ["x"]);
});

scene("nothing typed is lost", async () => {
  const name = await create("typed", { start: true });
  const page = await visit(`instances/${name}/configuration`);
  await field(page, "limits.memory").fill("512");
  await shows(page, "= 512 GiB. For MiB, type 512M");
  await field(page, "Find or add a key").fill("cloud-init.user-data");
  await field(page, "cloud-init.user-data").fill("#cloud-config\npackages: [a");
  await shows(page, "This is not YAML");
  await radio(page, "YAML").check();
  await field(page, "As YAML").fill("limits.cpu: 2");
  await shows(page, '"limits.cpu" is not a field');
  await radio(page, "Form").check();
  await goTo(page, `instances/${name}/files?path=/etc/passwd`);
  await field(page, "passwd").fill("mine\n");
  await goTo(page, "create");
  await field(page, "Name").fill("half");
  await page.reload();
  assert.equal(await field(page, "Name").inputValue(), "half");
  await goTo(page, `instances/${name}/configuration`);
  assert.equal(await field(page, "As YAML").inputValue(), "limits.cpu: 2");
  await goTo(page, `instances/${name}/files?path=/etc/passwd`);
  assert.equal(await field(page, "passwd").inputValue(), "mine\n");

  await lxc("exec", name, "--", "sh", "-c", "echo theirs >>/etc/passwd");
  await button(page, "Save").click();
  await shows(page, "The file has changed since you opened it");
  assert.match(await lxc("exec", name, "--", "cat", "/etc/passwd"), /theirs/);
});

await curtain(deleteInstances);

scene("the trash restores an instance whose name is taken, and is emptied", async () => {
  const name = await create("mistake");
  await api("POST", `/1.0/instances/${name}/snapshots`, { name: "monday" });
  const page = await visit("trash");
  await api("DELETE", `/1.0/instances/${name}?trash=true`);
  await api("POST", "/1.0/instances", { name, source: { type: "none" } });
  await choose(page, `Actions for ${name}`, "Restore");
  await shows(dialog(page), "already exists");
  await field(dialog(page), "New name").fill(`${name}-old`);
  await isAccessible(page, "the trash");
  await apply(page, "Restore");
  assert.deepEqual(await get(`/1.0/instances/${name}-old/snapshots`), [`/1.0/instances/${name}-old/snapshots/monday`]);
  await row(page, name).waitFor({ state: "detached" });
  await api("DELETE", `/1.0/instances/${name}?trash=true`);
  await choose(page, `Actions for ${name}`, "Delete");
  await apply(page, "Delete");
  assert(!(await get("/1.0/trash?recursion=1")).some((entry) => entry.name === name));
  await deleteInstances();
});

scene("a deletion is refused if more would be lost than its plan has shown", async () => {
  const name = await create("confirmed");
  const page = await visit("instances");
  await choose(page, `Actions for ${name}`, "Delete");
  await shows(dialog(page), `Delete instance ${name}: its data is lost for good`);
  await page.route(`**/1.0/instances/${name}`, async (route) => {
    if (route.request().method() === "DELETE") await api("POST", `/1.0/instances/${name}/snapshots`, { name: "late" });
    await route.continue();
  });
  await button(dialog(page), "Delete").click();
  await shows(dialog(page), "The consequences have changed");
  assert.equal((await get(`/1.0/instances/${name}/snapshots`)).length, 1);
  await deleteInstances();
});
