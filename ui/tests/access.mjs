// Over HTTPS: the ways in, and what each caller is shown.
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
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
  field,
  get,
  goTo,
  isLive,
  link,
  newPage,
  order,
  row,
  run,
  scene,
  shows,
  stage,
  tab,
  turn,
  visit,
} from "./stage.mjs";

const sections = (page) => page.getByRole("navigation", { name: "Sections" }).getByRole("link").allInnerTexts();
const tabs = (page) => page.locator(".tabs a").allInnerTexts();
const isAtLogin = (page) => button(page, "Log in with the token").waitFor();

async function enterBy(address) {
  const page = await newPage();
  await page.goto(address);
  await page.locator(".frame").waitFor();
  await goTo(page, "instances");
  return page;
}

/** The link that the page shows for a new client. */
async function invite(page, opener, name, tick) {
  await button(page, opener).click();
  await field(dialog(page), "Name").fill(name);
  await dialog(page).getByRole("checkbox", { name: tick }).check();
  await button(page, "Create token").click();
  return dialog(page).locator("pre", { hasText: "#token=" }).innerText();
}

scene("a client certificate needs no login, and / leads to the page", async () => {
  const page = await newPage({ clientCertificates: [{ origin: stage.url, certPath: stage.crt, keyPath: stage.key }] });
  await page.goto(stage.url);
  await isLive(page);
  assert.ok((await sections(page)).includes("Access"));
});

scene("a certificate is pasted and narrowed, and a provider's group is mapped", async () => {
  const [{ fingerprint }] = await get("/1.0/certificates?recursion=1");
  await api("DELETE", `/1.0/certificates/${fingerprint}`);
  const page = await visit("access");
  await button(page, "Trust a certificate").click();
  await field(page, "Name").fill("pasted");
  await field(page, "Certificate").fill((await readFile(stage.crt, "utf8")).replaceAll("\n", "\r\n"));
  await apply(page, "Trust");
  await choose(page, "Actions for pasted", "Edit");
  await dialog(page).getByRole("checkbox", { name: "default" }).check();
  await apply(page, "Apply");
  const { restricted, projects } = await get(`/1.0/certificates/${fingerprint}`);
  assert.deepEqual([restricted, projects], [true, ["default"]]);
  await api("POST", "/1.0/auth/groups", { name: "staff" });
  await link(page, "Provider groups").click();
  await button(page, "Create identity provider group").click();
  await field(dialog(page), "Name").fill("Staff of IT");
  await apply(page, "Create");
  await page.getByRole("checkbox", { name: "staff" }).check();
  await button(page, "Review").click();
  await apply(page, "Apply");
  assert.deepEqual((await get("/1.0/auth/identity-provider-groups/Staff%20of%20IT")).groups, ["staff"]);
});

scene("a token lets a browser in once, for longer than the daemon lives, until it logs out", async () => {
  const page = await newPage();
  await page.goto(`${stage.url}/ui/profiles`);
  await isAtLogin(page);
  await isAccessible(page, "the login");
  const address = await run("troupe", "ui", "--link", "phone");
  await field(page, "Token").fill(address);
  await button(page, "Log in with the token").click();
  await link(page, "default").waitFor();
  await order("kill");
  await shows(page, "Reconnecting");
  await order("start");
  await isLive(page);

  const second = await newPage();
  await second.goto(address);
  await second.getByRole("alert").waitFor();
  assert.doesNotMatch(second.url(), /token/);
  await button(page, "phone").click();
  await button(page, "Log out").click();
  await isAtLogin(page);
});

scene("a tenant sees his project only, and is put out when his trust ends", async () => {
  await api("POST", "/1.0/projects", {
    name: "team",
    config: { "features.profiles": "false", "features.images": "false" },
  });
  const [theirs] = [await create("theirs", {}, "?project=team"), await create("others")];
  const admin = await visit("access");
  const page = await enterBy(await invite(admin, "Invite a client", "tenant", "team"));
  await isLive(page);
  await row(page, theirs).waitFor();
  assert.equal(await page.locator("tbody tr").count(), 1);
  assert.deepEqual(await field(page, "Project").locator("option").allInnerTexts(), ["team"]);
  assert.deepEqual(
    (await sections(page)).filter((title) => /Access|Warnings|Cluster|readers/.test(title)),
    [],
  );
  const second = await create("second", { start: true }, "?project=team");
  await shows(row(page, second), /^10\./);
  await choose(page, `Actions for ${second}`, "Pause");
  await apply(page, "Pause");
  await choose(page, `Actions for ${second}`, "Resume");
  await apply(page, "Resume");
  await link(page, second).click();
  await link(page, "Terminal").click();
  await shows(page.locator(".xterm-rows"), "#");
  for (const title of await sections(page)) {
    await page.getByRole("navigation", { name: "Sections" }).getByRole("link", { name: title }).click();
    await isLoaded(page);
    assert.deepEqual(await page.getByRole("alert").allInnerTexts(), [], title);
  }
  await link(page, "Storage pools").click();
  await link(page, "default").waitFor();
  assert.equal(await button(page, "Create storage pool").count(), 0);
  await button(dialog(admin), "Close").last().click();
  await choose(admin, "Actions for tenant", "Remove");
  await apply(admin, "Remove");
  await isAtLogin(page);
});

scene("groups shape what is offered, and more rights show with the next page", async () => {
  const name = await create("watched", { start: true });
  const admin = await visit("access/groups");
  await button(admin, "Create group").click();
  await field(dialog(admin), "Name").fill("watchers");
  await apply(admin, "Create");
  const give = async (type, entitlement) => {
    await goTo(admin, "groups/watchers");
    await field(admin, "Resource type").selectOption(type);
    await field(admin, "Entitlement").selectOption(entitlement);
    await button(admin, "Add permission").click();
    await button(admin, "Review").click();
    await apply(admin, "Apply");
  };
  await give("project", "viewer");
  await goTo(admin, "access/identities");
  const page = await enterBy(await invite(admin, "Invite an identity", "watcher", "watchers"));
  await admin.keyboard.press("Escape");
  await isLive(page);
  await link(page, name).click();
  await shows(page, "General");
  assert.deepEqual(await tabs(page), [
    "Overview",
    "Configuration",
    "Devices",
    "Snapshots",
    "Logs",
    "Timeline",
    "Operations",
  ]);
  assert.equal(await page.locator(".page-head button").count(), 0);
  await link(page, "Configuration").click();
  assert.ok(await field(page, "limits.cpu").isDisabled());
  await give("instance", "operator");
  await tab(page, "Overview").click();
  await link(page, "Terminal").waitFor();
  await button(page, "Restart").waitFor();
});

scene("a person is added in one dialog, which says when that gives root", async () => {
  await api("POST", "/1.0/projects", { name: "lab" });
  const admin = await visit("access");
  await button(admin, "Add a person").click();
  await field(dialog(admin), "Name").fill("ada");
  await admin.getByRole("radio", { name: "Operator" }).check();
  await field(admin, "In project").selectOption("lab");
  await shows(dialog(admin), /lab is not restricted.*root on the host/);
  await admin.getByLabel("Restrict the project first").check();
  await button(admin, "Create link").click();
  const address = await dialog(admin).locator("pre", { hasText: "#token=" }).innerText();
  const left = Date.parse(JSON.parse(atob(decodeURIComponent(address.split("#token=")[1]))).expires_at) - Date.now();
  assert.ok(left > 0 && left <= 3_600_000);
  assert.equal((await get("/1.0/projects/lab")).config.restricted, "true");
  const page = await enterBy(address);
  await button(page, "Create instance").waitFor();
  assert.deepEqual(await field(page, "Project").locator("option").allInnerTexts(), ["lab"]);
});

scene("who may not follow events is told so, and sees his own changes", async () => {
  const name = await create("blind", { start: true });
  const permissions = [
    { entity_type: "instance", url: `/1.0/instances/${name}?project=default`, entitlement: "operator" },
  ];
  await api("POST", "/1.0/auth/groups", { name: "one", permissions });
  const page = await enterBy(await run("troupe", "ui", "--link", "blind", "--groups", "one"));
  await shows(page, "Not live");
  await choose(page, `Actions for ${name}`, "Pause");
  await apply(page, "Pause");
  await row(page, "Paused").waitFor();
  await turn(name, "unfreeze");
});

if (stage.issuer)
  scene("single sign-on", async () => {
    await api("PATCH", "/1.0", {
      config: { "oidc.issuer": stage.issuer, "oidc.client.id": "troupe", "oidc.client.secret": "between us: +/%" },
    });
    const page = await newPage();
    // The provider's own pages would fetch their fonts from elsewhere.
    await page.route(
      (url) => !["127.0.0.1", "localhost"].includes(url.hostname),
      (route) => route.abort(),
    );
    await page.goto(stage.url);
    await link(page, "Log in with single sign-on").click();
    await page.locator("[name=login]").fill("ada");
    await page.locator("[name=password]").fill("any");
    await page.locator("button[type=submit]").click();
    await button(page, "Continue").click();
    await shows(page, "You have no permissions on this server yet");
    await api("POST", "/1.0/auth/groups", {
      name: "admins",
      permissions: [{ entity_type: "server", url: "/1.0", entitlement: "admin" }],
    });
    await api("PATCH", "/1.0/auth/identities/oidc/ada@example.org", { groups: ["admins"] });
    await button(page, "Check again").click();
    await isLive(page);
    await link(page, "Access").waitFor();
    assert.equal((await get("/1.0/auth/identities/oidc")).length, 1);
  });

await curtain(deleteInstances);
