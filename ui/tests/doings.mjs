// What people do by hand, each time with a look at what the server has afterwards.
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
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
  turn,
  visit,
} from "./stage.mjs";

const instance = (name) => get(`/1.0/instances/${name}`);
const radio = (page, name) => page.getByRole("radio", { name, exact: true });
const heading = (page, name) => page.getByRole("heading", { name, exact: true }).waitFor();

async function reviewAndApply(page) {
  await button(page, "Review").click();
  await apply(page, "Apply");
  await page.locator(".save-bar").waitFor({ state: "detached" });
}

async function downloaded(page, click) {
  const [download] = await Promise.all([page.waitForEvent("download"), click()]);
  return download.path();
}

scene("an instance of another server's image, with limits and an SSH key", async () => {
  const [page, name, key] = [await visit("create"), named("remote"), `ssh-ed25519 AAAA${"C3Nz".repeat(16)} ada@host`];
  // The servers that the page knows by itself are not to be asked by a test.
  await page.evaluate((url) => localStorage.setItem("troupe.image-server", JSON.stringify(url)), stage.web);
  await page.reload();
  await radio(page, "Image server").check();
  await page.getByRole("radio", { name: /^tiny\/1/ }).check();
  await field(page, "Name").fill(name);
  await field(page, "Memory").fill("lots");
  await page
    .getByRole("alert")
    .getByText(/limits.memory/)
    .waitFor();
  assert.ok(await button(page, "Create and start").isDisabled());
  await field(page, "Memory").fill("0,5 g");
  await page.getByText("Profiles and more keys").click();
  await field(page, "Find or add a key").fill("user.note");
  await page.keyboard.press("Enter"); // adds the key, and creates nothing
  await field(page, "user.note").fill("typed");
  await field(page, "SSH public key").fill(`${key}\r\n`);
  await page.getByText("Steps").click();
  await shows(page, "Download the image");
  await button(page, "Create and start").click();
  await heading(page, name);
  const { status, config } = await instance(name);
  assert.deepEqual(
    [status, config["limits.memory"], config["cloud-init.ssh-keys.key1"]],
    ["Running", "512MiB", `root:${key}`],
  );
});

scene("many at once, with a result for each", async () => {
  const names = [
    await create("a", { start: true }),
    await create("b"),
    await create("c", { start: true, config: { "security.protection.delete": "true" } }),
  ];
  await create("other");
  const page = await visit();
  await field(page, "Filter instances").fill("-other");
  await shows(page, "3 of 4 instances");
  await field(page, "Select all").check();
  await button(page, "Delete").click();
  await dialog(page)
    .getByRole("listitem")
    .filter({ hasText: names[2] })
    .getByText(/Skipped/)
    .waitFor();
  await button(dialog(page), "Delete 2 of 3").click();
  await shows(dialog(page), "2 of 3 done");
  assert.equal(await dialog(page).locator("li.done").count(), 2);
  assert.deepEqual(
    await get("/1.0/instances"),
    [names[2], named("other")].map((name) => `/1.0/instances/${name}`),
  );
  assert.equal((await instance(names[2])).status, "Running");
  await api("PATCH", `/1.0/instances/${names[2]}`, { config: { "security.protection.delete": "false" } });
});

scene("the keyboard alone finds and acts; columns are kept", async () => {
  const name = await create("keys", { start: true });
  const page = await visit();
  await button(page, "Columns").click();
  await page.getByRole("checkbox", { name: "Pool" }).check();
  await page.reload();
  await page.getByRole("columnheader", { name: "Pool" }).waitFor();
  const { pid } = await get(`/1.0/instances/${name}/state`);
  await page.keyboard.press("Control+k");
  await page.keyboard.type("keys restart");
  await page.getByRole("option", { name: `Restart ${name}`, selected: true }).waitFor();
  await page.keyboard.press("Enter");
  await dialog(page).locator("button[type=submit]:focus").waitFor();
  await page.keyboard.press("Enter");
  await shows(page, `Restart ${name}: done`);
  assert.notEqual((await get(`/1.0/instances/${name}/state`)).pid, pid);
});

scene("a restart from a telephone is three taps", async () => {
  const name = await create("phone", { start: true });
  const page = await visit("instances", { viewport: { width: 375, height: 667 }, isMobile: true, hasTouch: true });
  const { pid } = await get(`/1.0/instances/${name}/state`);
  await button(page, `Actions for ${name}`).tap();
  await button(page, "Restart").tap();
  await button(dialog(page), "Restart").tap();
  await shows(page, `Restart ${name}: done`);
  assert.notEqual((await get(`/1.0/instances/${name}/state`)).pid, pid);
});

scene("keys with their help, devices, and YAML", async () => {
  const name = await create("edit", { start: true });
  const page = await visit(`instances/${name}/configuration`);
  await field(page, "Find or add a key").fill("nesting");
  await page.locator(".key", { hasText: "security.nesting" }).locator("small").getByText(/\w{4}/).waitFor();
  await field(page, "security.nesting").selectOption("true");
  await field(page, "Find or add a key").fill("user.note");
  await button(page, "Add user.note").click();
  await field(page, "user.note").fill("two words");
  await link(page, "Devices").click();
  await field(page, "New device").selectOption({ index: 1 });
  await button(page, "Add device").click();
  await field(page, "source").fill(stage.home);
  await field(page, "path").fill("/host");
  await button(page, "Review").click();
  await shows(dialog(page), "At the next start only: security.nesting");
  await apply(page, "Apply");
  const { config, devices } = await instance(name);
  assert.deepEqual(
    [config["security.nesting"], config["user.note"], devices],
    ["true", "two words", { disk0: { type: "disk", source: stage.home, path: "/host" } }],
  );
  await radio(page, "YAML").check();
  const text = await eventually(async () => (await field(page, "As YAML").inputValue()).match(/.*disk0.*/s)[0]);
  await field(page, "As YAML").fill("config: [");
  await page.getByRole("alert").waitFor();
  await field(page, "As YAML").fill(text.replace("user.note: two words", "limits.cpu: 1"));
  await reviewAndApply(page);
  assert.deepEqual(
    Object.keys((await instance(name)).config).filter((key) => /^(user|limits)/.test(key)),
    ["limits.cpu"],
  );
});

scene("files, snapshots, a copy, a backup and its import", async () => {
  const name = await create("data", { start: true });
  const page = await visit(`instances/${name}/files`);
  await link(page, "root").click();
  await shows(page, "This directory is empty");
  const [chooser] = await Promise.all([page.waitForEvent("filechooser"), button(page, "Upload").click()]);
  await chooser.setFiles({ name: "é #1?.txt", mimeType: "text/plain", buffer: Buffer.from("first\n") });
  await apply(page, "Upload");
  await link(page, "Snapshots").click();
  await button(page.locator("main .stack"), "Take snapshot").click();
  await field(dialog(page), "Name").fill("one");
  await apply(page, "Take snapshot");
  await goTo(page, `instances/${name}/files?path=/root`);
  await link(page, "é #1?.txt").click();
  await field(page, "é #1?.txt").fill("second\n");
  await api("POST", `/1.0/instances/${name}/files?path=${encodeURIComponent("/root/é #1?.txt")}`, "theirs");
  await shows(page, "The file has changed");
  await button(page, "Save").click();
  await shows(page, "Write /root/é #1?.txt: done");
  assert.equal(await readFile(await downloaded(page, () => button(page, "Download").click()), "utf8"), "second\n");
  await link(page, "Snapshots").click();
  await choose(page, "Actions for one", "Restore");
  await apply(page, "Restore");
  assert.equal(await lxc("exec", name, "--", "cat", "/root/é #1?.txt"), "first");

  await tab(page, "Backups").click();
  await button(page, "Back up").click();
  await apply(page, "Back up");
  const backup = await downloaded(page, () => choose(page, "Actions for backup0", "Download"));
  await link(page, "Snapshots").click();
  await choose(page, "Actions for one", "Copy");
  await field(page, "Name").fill(named("copy"));
  await button(page, "Create and start").click();
  await heading(page, named("copy"));
  assert.equal(await lxc("exec", named("copy"), "--", "cat", "/root/é #1?.txt"), "first");
  await turn(name, "stop");
  await api("DELETE", `/1.0/instances/${name}`);
  await goTo(page, "create");
  await radio(page, "Backup").check();
  await field(page, "Backup file").setInputFiles(backup);
  await button(page, "Create").click();
  await row(page, name).waitFor();
  assert.deepEqual(await get(`/1.0/instances/${name}/snapshots`), [`/1.0/instances/${name}/snapshots/one`]);
});

scene("a download shows its rate, and its cancel says what it will do", async () => {
  const page = await visit("volumes");
  await button(page, "Create volume").click();
  await radio(page, "ISO image").check();
  await radio(page, "From a URL").check();
  await field(page, "URL").fill(`${stage.web}/slow.iso`);
  await button(dialog(page), "Create").click();
  await shows(dialog(page), /of 4.0 MiB · .*\/s/);
  await button(page, "Go on in the background").click();
  await page.locator(".counter.operations").click();
  await shows(page, /of 4.0 MiB/);
  await shows(page, "The operation stops immediately");
  await button(page, "Cancel the operation").click();
  await row(page, "Cancelled").waitFor();
  assert.deepEqual(await get("/1.0/storage-pools/default/volumes/custom"), []);
});

scene("volumes, pools, networks with their leases, profiles, projects, images and sinks", async () => {
  const name = await create("guest", { source: { type: "image", alias: "busybox" } });
  const page = await visit(`networks/${stage.bridge}`);
  await row(page, "gateway").waitFor();
  await turn(name, "start");
  await row(page, name).waitFor();

  const make = async (list, opener, fields) => {
    await goTo(page, list);
    await button(page, opener).click();
    for (const [label, value] of Object.entries(fields)) {
      const input = field(dialog(page), label);
      await ((await input.evaluate((one) => one.tagName)) === "SELECT" ? input.selectOption(value) : input.fill(value));
    }
    await apply(page, "Create");
  };
  const remove = async (list, thing) => {
    await goTo(page, list);
    await choose(page, `Actions for ${thing}`, "Delete");
    await apply(page, "Delete");
    await button(page, `Actions for ${thing}`).waitFor({ state: "detached" });
  };

  await make("pools", "Create storage pool", { Name: "second", Driver: "dir" });
  await make("volumes", "Create volume", { Name: "data", Pool: "second" });
  await choose(page, "Actions for data", "Attach");
  await apply(page, "Attach");
  assert.match(await lxc("exec", name, "--", "cat", "/proc/mounts"), / \/mnt\/data /);
  await choose(page, "Actions for data", "Delete");
  await dialog(page).getByRole("alert").waitFor();
  await page.keyboard.press("Escape");

  const network = `n${stage.tag}`;
  await make("networks", "Create network", { Name: network, "ipv4.address": "none", "ipv6.address": "none" });
  assert.equal((await get(`/1.0/networks/${network}`)).managed, true);
  await make("profiles", "Create profile", { Name: "small" });
  await field(page, "limits.cpu").fill("1");
  await reviewAndApply(page);
  assert.deepEqual((await get("/1.0/profiles/small")).config, { "limits.cpu": "1" });
  await make("projects", "Create project", { Name: "team", "limits.instances": "3" });
  assert.equal((await get("/1.0/profiles/default?project=team")).devices.eth0.network, stage.bridge);
  await shows(page, "0 of 3");
  await field(page, "Project").selectOption("team");
  await page.waitForURL(/project=team/);
  await make("readers", "Create sink", { Name: "log", Type: "file" });
  await shows(page, "delivering");
  await button(page, "Send test message").click();
  await apply(page, "Send test message");
  assert.match(await readFile(`${stage.dir}/sinks/log.jsonl`, "utf8"), /sink-tested/);

  await goTo(page, "images");
  await choose(page, "Actions for busybox", "Add alias");
  await field(dialog(page), "Alias").fill("tiny/own");
  await apply(page, "Add");
  assert.ok(await get("/1.0/images/aliases/tiny/own"));
  await api("DELETE", "/1.0/images/aliases/tiny/own");
  await goTo(page, "settings");
  await field(page, "images.auto_update_interval").fill("12");
  await reviewAndApply(page);
  assert.equal((await get("/1.0")).config["images.auto_update_interval"], "12");

  await deleteInstances();
  for (const [list, thing] of [
    ["volumes", "data"],
    ["pools", "second"],
    ["networks", network],
    ["profiles", "small"],
    ["projects", "team"],
    ["readers", "log"],
  ])
    await remove(list, thing);
});

scene("an instance is rebuilt and moved, a volume copied, an image downloaded", async () => {
  const name = await create("moved");
  await api("POST", "/1.0/projects", { name: "there", config: { "features.profiles": "false" } });
  await api("POST", "/1.0/storage-pools/default/volumes/custom", { name: "data" });
  const page = await visit(`instances/${name}`);
  await choose(page, "More actions", "Rebuild");
  await field(dialog(page), "Image").selectOption({ label: "busybox" });
  await apply(page, "Rebuild");
  assert.equal((await instance(name)).config["image.os"], "BusyBox");
  await choose(page, "More actions", "Move");
  await radio(page, "To a project").check();
  await apply(page, "Move");
  await page.waitForURL(/project=there/);
  await shows(page, "General");
  await goTo(page, "volumes");
  await choose(page, "Actions for data", "Copy");
  await apply(page, "Copy");
  await row(page, "data-copy").waitFor();

  await page.evaluate((url) => localStorage.setItem("troupe.image-server", JSON.stringify(url)), stage.web);
  await goTo(page, "images");
  await page.reload();
  await button(page, "Download").click();
  await page.getByRole("radio", { name: /^tiny\/1/ }).check();
  await field(page, "Alias").fill("kept");
  await apply(page, "Download");
  const { cached, auto_update } = await get(`/1.0/images/${(await get("/1.0/images/aliases/kept")).target}`);
  assert.deepEqual([cached, auto_update], [false, true]);
  await deleteInstances();
  for (const url of [
    "projects/there",
    "storage-pools/default/volumes/custom/data",
    "storage-pools/default/volumes/custom/data-copy",
  ])
    await api("DELETE", `/1.0/${url}`);
});

scene("an image is made of an instance, exported and uploaded again", async () => {
  const name = await create("model", { source: { type: "image", alias: "busybox" } });
  const page = await visit(`instances/${name}`);
  await choose(page, "More actions", "Publish image");
  await field(dialog(page), "Alias of the image").fill("own");
  await apply(page, "Publish");
  const { target } = await get("/1.0/images/aliases/own");
  await goTo(page, "images");
  const file = await downloaded(page, () => choose(page, "Actions for own", "Export"));
  await api("DELETE", `/1.0/images/${target}`);
  await button(page, "Upload").click();
  await field(page, "Image, or its metadata").setInputFiles(file);
  await apply(page, "Upload");
  await row(page, target.slice(0, 12)).waitFor();
  await api("DELETE", `/1.0/images/${target}`);
});

await curtain(deleteInstances);
