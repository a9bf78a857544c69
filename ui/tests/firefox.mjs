// The main path in Firefox, at m1 of three members. Playwright drives only its own build of Firefox, so this uses Puppeteer.
import assert from "node:assert/strict";
import puppeteer from "puppeteer-core";
import {
  afterwards,
  curtain,
  deleteInstances,
  eventually,
  get,
  named,
  patience,
  relayLink,
  scene,
  stage,
} from "./stage.mjs";

// Firefox must not call home: all but loopback goes to a proxy that does not exist.
const offline = {
  "network.proxy.type": 1,
  "network.proxy.http": "127.0.0.1",
  "network.proxy.http_port": 1,
  "network.proxy.ssl": "127.0.0.1",
  "network.proxy.ssl_port": 1,
  "network.proxy.failover_direct": false,
  "network.trr.mode": 5,
};

scene("overview, create, terminal, a change and its revert, delete", async () => {
  const browser = await puppeteer.launch({
    browser: "firefox",
    executablePath: stage.firefox,
    extraPrefsFirefox: offline,
    defaultViewport: { width: 1280, height: 900 },
  });
  afterwards(() => browser.close());
  const [page, name, errors] = [await browser.newPage(), named("fox"), []];
  page.setDefaultTimeout(patience);
  page.on("pageerror", (problem) => errors.push(problem));
  const at = (path) => page.locator(`::-p-xpath(${path})`);
  const press = (text, within = "") => at(`${within}//*[self::button or self::a][normalize-space()="${text}"]`).click();
  const field = (label) => at(`//*[@id=//label[normalize-space()="${label}"]/@for]`);
  const shows = (text) => page.waitForFunction((sought) => document.body.textContent.includes(sought), {}, text);
  const apply = async (verb) => {
    await press(verb, "//dialog");
    await page.waitForFunction(() => !document.querySelector("dialog"));
  };
  const memory = async () => (await get(`/1.0/instances/${name}`)).config["limits.memory"];

  await page.goto(String(await relayLink())).catch(() => undefined); // the first page leads on at once
  await shows("3 of 3 members online");
  await press("Create the first instance");
  await field("Name").fill(name);
  await field("Member").fill("m2");
  await shows("--target m2");
  await press("Create and start");
  await press("Change CPUs and memory");
  await field("Memory").fill("1");
  await apply("Apply");
  assert.equal(await memory(), "1GiB");

  await press("Terminal");
  await shows("#");
  await page.keyboard.type("word=kept; echo fox-$((6 * 7))\n");
  await shows("fox-42");
  await page.reload();
  await shows("Attached to the running shell");
  await page.waitForFunction(() => !document.querySelector(".cover"));
  await page.keyboard.type("echo still-$word\n");
  await shows("still-kept");

  await press("Timeline", '//nav[@class="tabs"]');
  await at('//tr[contains(., "limits.memory unset → 1GiB")]//button').click();
  await press("Revert");
  await apply("Revert");
  assert.equal(await memory(), undefined);

  await page.locator('[aria-label="More actions"]').click();
  await press("Delete");
  await field("Type the name to confirm").fill(name);
  await apply("Delete");
  await eventually(async () => assert.deepEqual(await get("/1.0/instances"), []));
  // Firefox asks for an icon of the forwarding page of `troupe ui`, whose policy allows nothing.
  assert.deepEqual(
    errors.filter((error) => !String(error).includes("/favicon.ico")),
    [],
  );
});

await curtain(deleteInstances);
