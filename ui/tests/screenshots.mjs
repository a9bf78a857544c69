// The pictures of docs/how-to/web-ui.md, into stage.folder.
import { setTimeout as pause } from "node:timers/promises";
import { isLoaded } from "./looks.mjs";
import {
  api,
  button,
  curtain,
  deleteInstances,
  dialog,
  eventually,
  field,
  get,
  goTo,
  lxc,
  scene,
  shows,
  stage,
  visit,
} from "./stage.mjs";

const make = (name, more = {}) =>
  api("POST", "/1.0/instances", { name, source: { type: "image", alias: "busybox" }, start: true, ...more });
const work = (name, script) => lxc("exec", name, "--", "sh", "-c", `(${script}) >/dev/null 2>&1 &`);

scene("pictures", async () => {
  await api("PATCH", "/1.0", { config: { "metrics.history.interval": "5" } });
  await lxc("network", "create", "troupe0", "ipv6.address=none");
  await lxc("profile", "device", "set", "default", "eth0", "network=troupe0");
  await lxc("launch", "busybox-vm", "desktop", "--vm", "-c", "security.secureboot=false");
  await eventually(() => lxc("exec", "desktop", "--", "grep", "-q", "login:", "/dev/vcs1"));
  const limits = { "limits.cpu": "2", "limits.memory": "512MiB", "boot.autostart": "true" };
  await make("web-1", { description: "The shop's front", config: { ...limits, "user.tags": "shop" } });
  for (const name of ["web-2", "db", "cache"])
    await make(name, { config: { "limits.memory": "64MiB", "user.tags": name === "web-2" ? "shop" : "data" } });
  for (const name of ["build", "staging"]) await make(name, { start: false });
  await api("PUT", "/1.0/instances/cache/state", { action: "freeze" });
  await api("POST", "/1.0/instances/db/snapshots", { name: "before-upgrade" });
  await api("POST", `/1.0/instances/desktop/snapshots`, { name: "fresh" });
  const gateway = (await get(`/1.0/networks/troupe0`)).config["ipv4.address"].split("/")[0];
  await work(
    "web-1",
    `while :; do head -c $((RANDOM * 300)) /dev/urandom | gzip >/tmp/out; ping -c1 -s $((RANDOM / 2)) ${gateway}; sleep 1; done`,
  );

  const page = await visit();
  const shoot = async (name, of = page) => {
    await isLoaded(of);
    await of.mouse.move(0, 0);
    await pause(500); // what fades in
    await of.screenshot({ path: `${stage.folder}/${name}.png` });
  };
  const at = async (address, name, seconds = 0) => {
    await goTo(page, address);
    await pause(seconds * 1000); // charts fill with time
    await shoot(name);
  };
  await at("instances", "instances", 5);
  await page.keyboard.press("Control+k");
  await page.keyboard.type("web-1");
  await shoot("search");
  await page.keyboard.press("Escape");
  await api("PATCH", "/1.0/instances/db", { config: { "snapshots.schedule": "@daily", "limits.memory": "128MiB" } });
  await api("POST", "/1.0/instances/db/backups", {});
  await at("backups", "backups");
  await at("instances/web-1", "instance", 32);
  await goTo(page, "create");
  await field(page, "Memory").fill("1GiB");
  await shoot("create");
  await goTo(page, "instances/web-1/configuration");
  await field(page, "limits.memory").fill("1GiB");
  await field(page, "Find or add a key").fill("security.nest");
  await field(page, "security.nesting").selectOption("true");
  await field(page, "Find or add a key").fill("");
  await button(page, "Review").click();
  await shoot("plan");
  await page.keyboard.press("Escape");
  await at(`instances/desktop/screen`, "screen");
  await goTo(page, "volumes");
  await button(page, "Create volume").click();
  await page.getByRole("radio", { name: "ISO image" }).check();
  await page.getByRole("radio", { name: "From a URL" }).check();
  await field(page, "URL").fill(`${stage.web}/debian-13-netinst.iso`);
  await button(dialog(page), "Create").click();
  await button(page, "Go on in the background").click();
  await at("operations", "operations", 5);
  await button(page, "Cancel the operation").click();
  await page.getByRole("button", { name: "Dismiss" }).click();

  await page.emulateMedia({ colorScheme: "dark" });
  await at("timeline", "timeline");
  await goTo(page, "instances/db/terminal");
  await isLoaded(page);
  await page.keyboard.type("ls --color /; ps; ip -4 address show eth0\n");
  await shows(page, "inet ");
  await shoot("terminal");

  const phone = await visit("instances", { viewport: { width: 375, height: 667 }, isMobile: true, hasTouch: true });
  await button(phone, "Actions for web-1").tap();
  await shoot("phone", phone);
});

await curtain(deleteInstances);
