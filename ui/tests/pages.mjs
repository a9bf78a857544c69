// Every page: users' text stays text, the content security policy holds, and it can be used by everybody and anywhere.
import assert from "node:assert/strict";
import { readdir, readFile, stat } from "node:fs/promises";
import { fitsItsWidth, isAccessible, isLoaded, showsAllColumns } from "./looks.mjs";
import {
  api,
  button,
  choose,
  create,
  curtain,
  deleteInstances,
  dialog,
  field,
  get,
  goTo,
  row,
  scene,
  shows,
  stage,
  visit,
} from "./stage.mjs";

const markup = `<img src=x onerror=alert(1)><b class="foreign">'&amp;`;
const description = markup;
const config = { "user.note": markup };

const name = await create("text", { start: true, description, config: { ...config, "image.description": markup } });
const inside = (script) => api("POST", `/1.0/instances/${name}/exec`, { command: ["sh", "-c", script, "sh", markup] });
await inside('echo "$1" >"/root/$1"; echo "$1" >/dev/console; ln -s "$1" /root/link');
await api("POST", `/1.0/instances/${name}/snapshots`, { name: "one" });
await api("POST", `/1.0/instances/${name}/backups`, { name: "one" });
await api("POST", "/1.0/profiles", {
  name: "marked",
  description,
  config,
  devices: { d: { type: "disk", source: "/tmp", path: `/${markup}` } },
});
await api("POST", "/1.0/projects", { name: "marked", description, config });
await api("POST", "/1.0/storage-pools/default/volumes/custom", { name: "marked", description, config });
await api("POST", "/1.0/auth/groups", {
  name: "marked",
  description,
  permissions: [{ entity_type: "server", url: "/1.0", entitlement: "viewer" }],
});
await api("POST", "/1.0/auth/identity-provider-groups", { name: "mapped", groups: ["marked"] });
await api("POST", "/1.0/sinks", { name: "marked", type: "file", description });
for (const url of [`/1.0/networks/${stage.bridge}`, "/1.0/storage-pools/default"])
  await api("PATCH", url, { description, config });
await api("PATCH", "/1.0", { config });
const { target: image } = await get("/1.0/images/aliases/busybox");
await api("PATCH", `/1.0/images/${image}`, { properties: { description } });
const [{ id: operation }] = (await get(`/1.0/operations?recursion=1&all=1&entity=instance/default/${name}`)).success;

/** Each address, and whether the markup is to be seen there. */
const addresses = {
  overview: false,
  backups: false,
  "backups/backup-jobs": false,
  "pools/default": false,
  instances: true,
  create: true,
  ...Object.fromEntries(
    Object.entries({
      "": true,
      "/terminal": false,
      "/console": true,
      "/configuration": true,
      "/devices": false,
      "/snapshots": false,
      "/backups": false,
      "/files?path=/root": true,
      "/files?path=/root/link": true,
      [`/files?path=${encodeURIComponent(`/root/${markup}`)}`]: true,
      "/logs": true,
      "/timeline": true,
      "/operations": false,
    }).map(([tab, marked]) => [`instances/${name}${tab}`, marked]),
  ),
  [`instances/${encodeURIComponent(markup)}`]: true,
  images: true,
  [`images/${image}`]: true,
  [`images/${image}/configuration`]: true,
  profiles: true,
  "profiles/marked": true,
  "profiles/marked/devices": true,
  "profiles/default/used-by": false,
  networks: true,
  [`networks/${stage.bridge}`]: false,
  [`networks/${stage.bridge}/configuration`]: true,
  topology: false,
  volumes: true,
  "volumes/default/marked": true,
  timeline: true,
  operations: false,
  [`operations/${operation}`]: false,
  metrics: false,
  warnings: false,
  projects: true,
  "projects/marked": false,
  "projects/marked/configuration": true,
  pools: true,
  "pools/default/configuration": true,
  cluster: false,
  cloud: false,
  access: false,
  "access/identities": false,
  "access/groups": true,
  "access/provider-groups": false,
  "groups/marked": true,
  "identity-provider-groups/mapped": false,
  readers: true,
  "readers/subscriptions": false,
  "sinks/marked": true,
  settings: true,
  "settings/about": false,
};

const showsMarkup = (page) =>
  page.waitForFunction(
    (text) =>
      document.body.textContent.replaceAll("\u00a0", " ").includes(text) ||
      [...document.querySelectorAll("input, textarea")].some(({ value }) => value.includes(text)),
    markup,
  );
const hasNoForeignElement = async (page, where) => assert.equal(await page.locator("img, .foreign").count(), 0, where);

async function looksWell(page, where) {
  await isAccessible(page, where);
  await showsAllColumns(page, where);
  await page.emulateMedia({ colorScheme: "dark" });
  await isAccessible(page, `${where}, dark`, ["color-contrast", "link-in-text-block"]);
  await page.emulateMedia({ colorScheme: "light" });
  await page.setViewportSize({ width: 320, height: 640 });
  await fitsItsWidth(page, where);
  await page.setViewportSize({ width: 1280, height: 800 });
}

scene("every page shows markup as text, passes axe in light and dark, and fits a telephone", async () => {
  const page = await visit();
  const elsewhere = [];
  page.on(
    "request",
    (request) => new URL(request.url()).origin !== new URL(page.url()).origin && elsewhere.push(request.url()),
  );
  for (const [address, marked] of Object.entries(addresses)) {
    await goTo(page, address);
    await isLoaded(page);
    if (marked) await showsMarkup(page);
    await hasNoForeignElement(page, address);
    await looksWell(page, address);
  }
  assert.deepEqual(elsewhere, []);
});

scene("so do plans, refusals, menus and the search", async () => {
  const page = await visit(`instances/${name}/configuration`);
  await page.getByLabel("Show all keys").check();
  await field(page, "raw.lxc").fill(markup); // its error quotes the line
  await button(page, "Review").click();
  await shows(dialog(page).getByRole("alert"), markup);
  await hasNoForeignElement(page, "a refusal");
  await looksWell(page, "a refusal");
  await page.keyboard.press("Escape");
  await choose(page, "More actions", "Rename");
  await field(page, "Name").fill("other");
  await shows(dialog(page), "lxc rename");
  await looksWell(page, "a form");
  await page.keyboard.press("Escape");
  await button(page, "More actions").click();
  await isAccessible(page, "a menu");
  await page.keyboard.press("Escape");
  await page.keyboard.press("Control+k");
  await page.keyboard.type("mark");
  await page.getByRole("option", { name: "marked volume" }).waitFor();
  await looksWell(page, "the search");
});

scene("a terminal's title stays text, and its colours need no inline style", async () => {
  const page = await visit(`instances/${name}/terminal`);
  await isLoaded(page);
  await page.keyboard.type(
    `printf '\\033]0;%s\\007\\033[38;2;1;2;3m%s\\033[0;31m%s\\033[0m\\n' "$(cat /root/link)" $((111*2)) $((111*3))\n`,
  );
  await shows(page.locator(".screen-title"), markup);
  await hasNoForeignElement(page, "the terminal");
  const colour = (text) =>
    page.locator(".xterm-rows span", { hasText: text }).evaluate((one) => getComputedStyle(one).color);
  assert.deepEqual([await colour("222"), await colour("333")], ["rgb(1, 2, 3)", "rgb(204, 0, 0)"]);
});

scene("the policy has no unsafe-inline, and the page is small", async () => {
  const page = await visit();
  const policy = (await page.reload()).headers()["content-security-policy"];
  assert.match(policy, /default-src 'none'/);
  assert.doesNotMatch(policy, /unsafe|\*/);
  const folder = `${stage.bin}/../ui`;
  const files = (await readdir(`${folder}/assets`)).filter(
    (file) => file.endsWith(".gz") && !/^(terminal|display|manual_pages)-/.test(file),
  );
  const sizes = await Promise.all(files.map(async (file) => (await stat(`${folder}/assets/${file}`)).size));
  assert.ok(sizes.reduce((a, b) => a + b) < 300_000);
  assert.doesNotMatch(await readFile(`${folder}/index.html`, "utf8"), /terminal-|display-/);
});

scene("of a long list only the rows near the screen are made", async () => {
  const names = await Promise.all(Array.from({ length: 150 }, (_, number) => create(`n${number}`)));
  const page = await visit();
  await shows(page, "151 instances");
  assert.ok((await page.locator("tbody tr").count()) < 70);
  await isAccessible(page, "a long list");
  await page.keyboard.press("End");
  await row(page, names.at(-1)).waitFor();
  await row(page, names[0]).waitFor({ state: "detached" });
});

/** Replaces the metadata of the responses to matching requests. */
const answerWith = (page, pattern, metadata) =>
  page.route(pattern, (route) => route.fulfill({ json: { type: "sync", metadata } }));

function isCutOff(element) {
  return [element, element.parentElement].some((one) => one.scrollWidth > one.clientWidth);
}

scene("long warnings are shown in full, also in a long list", async () => {
  const message = `${"The pool is not available. ".repeat(8)}/${"directory".repeat(20)}`;
  const warning = { type: "Pool unavailable", last_message: message, severity: "high", status: "new", count: 1 };
  const attention = [{ severity: "high", message, url: "/1.0/storage-pools/default" }];
  const page = await visit();
  await answerWith(
    page,
    /1\.0\/warnings/,
    Array.from({ length: 120 }, (_, at) => ({ ...warning, uuid: `${at}` })),
  );
  await answerWith(page, /1\.0\/overview/, { ...(await get("/1.0/overview")), attention });
  for (const [address, within] of [
    ["overview", ".lines"],
    ["warnings", "tbody"],
  ]) {
    await goTo(page, address);
    assert.equal(await page.locator(within).getByText(message).first().evaluate(isCutOff), false, address);
    await showsAllColumns(page, address);
  }
});

scene("the navigation is grouped, and fits a laptop with and without the browser's toolbars", async () => {
  const page = await visit();
  const navigation = page.getByRole("navigation", { name: "Sections" });
  const group = navigation.locator("div", { has: page.getByText("Network", { exact: true }) });
  assert.deepEqual(await group.getByRole("link").allInnerTexts(), [
    "Networks",
    "ACLs",
    "Address sets",
    "DNS zones",
    "Network topology",
  ]);
  for (const height of [768, 620]) {
    await page.setViewportSize({ width: 1366, height });
    const hidden = await navigation.evaluate((one) => [
      one.scrollHeight - one.clientHeight,
      one.scrollWidth - one.clientWidth,
    ]);
    assert.deepEqual(hidden, [0, 0], `at a height of ${height}`);
    await isAccessible(page, "the navigation", ["target-size"]);
  }
});

await curtain(undefined, async () => {
  await deleteInstances();
  for (const url of ["sinks", "projects", "profiles", "storage-pools/default/volumes/custom"])
    await api("DELETE", `/1.0/${url}/marked`);
});
