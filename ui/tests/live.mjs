// The page follows the server, whatever happens to either.
import assert from "node:assert/strict";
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
  isLive,
  link,
  lxc,
  named,
  newPage,
  order,
  relayLink,
  row,
  scene,
  shows,
  tab,
  turn,
  visit,
} from "./stage.mjs";
import { wireTo } from "./wire.mjs";

/** A mark that loading the page anew would wipe out. */
async function mark(page) {
  await page.evaluate(() => Object.assign(window, { marked: true }).marked);
  return async () => assert.equal(await page.evaluate(() => window.marked), true, "the page was loaded anew");
}

async function enter(page, line, answer) {
  await page.locator(".cover").waitFor({ state: "detached" });
  await page.locator(".xterm").click();
  await page.keyboard.type(`${line}\n`);
  await shows(page.locator(".xterm-rows"), answer);
}

/** The timeline shows exactly the instance's events in the log, each once and in order. */
async function timelineIsWhole(page, name) {
  const logged = await get(`/1.0/events/history?entity=instance/default/${name}`);
  const shown = () => page.locator("tbody time").evaluateAll((all) => all.map((one) => one.dateTime));
  await eventually(async () => assert.deepEqual(await shown(), logged.map(({ timestamp }) => timestamp).reverse()));
}

const touch = (name, value) => api("PATCH", `/1.0/instances/${name}`, { config: { "user.n": String(value) } });

scene("from the first visit to a running container with an open terminal", async () => {
  const page = await visit();
  await button(page, "Create the first instance").click();
  await field(page, "Name").fill(named("first"));
  await shows(page, /in pool default, on network .*, and starts it/);
  await page.getByText("Steps").click();
  await shows(page, "Clone the image in pool default");
  await shows(page, `lxc launch busybox ${named("first")}`);
  assert.deepEqual(await get("/1.0/instances"), [], "a plan changes nothing");
  await button(page, "Create and start").click();
  await link(page, "Terminal").click();
  await enter(page, "echo $((6 * 7)) on $(hostname)", `42 on ${named("first")}`);
  await page.keyboard.press("Shift+Escape");
  await page.locator(".screen-bar button:focus").waitFor();
  await tab(page, "Overview").click();
  await shows(page, /^10\.\d+\.\d+\.\d+\/24$/);
  await link(page, "Terminal").click();
  await shows(page.locator(".xterm-rows"), "42 on");
  await enter(page, "exit", "exit");
  await shows(page, "The shell has ended.");
});

scene("requests that the browser drops are made again", async () => {
  const name = await create("dropped", { start: true });
  const page = await newPage();
  for (const once of [/main-.*js/, /page-.*css/, /instances\?recursion/, /plan=true/, /terminal-.*js/])
    await page.route(once, (route) => route.abort(), { times: 1 });
  await page.goto(String(await relayLink()));
  await link(page, "Instances").click();
  await choose(page, `Actions for ${name}`, "Restart");
  await apply(page, "Restart");
  await goTo(page, `instances/${name}/terminal`);
  await shows(page.locator(".xterm-rows"), "#");
});

scene("what another client deletes is gone by its event alone", async () => {
  const [stays, goes] = [await create("stays"), await create("goes")];
  const page = await visit();
  await row(page, goes).waitFor();
  await page.route("**/1.0/**", () => undefined); // no request is answered
  await api("DELETE", `/1.0/instances/${goes}`);
  await row(page, goes).waitFor({ state: "detached" });
  await row(page, stays).waitFor();
});

scene("the page asks nothing while nothing happens, and its figures move", async () => {
  const name = await create("idle", { start: true });
  const page = await newPage();
  await page.clock.install();
  await page.goto(String(await relayLink()));
  await isLive(page);
  await goTo(page, `instances/${name}`);
  const points = async () =>
    (await page.locator(".chart").nth(1).locator("polyline").last().getAttribute("points")).split(" ").length;
  await eventually(async () => assert.ok((await points()) >= 3));
  const asked = [];
  page.on("request", (request) => asked.push(request.url()));
  for (const before of [await points(), (await points()) + 1]) {
    await page.clock.runFor(15_000);
    await eventually(async () => assert.ok((await points()) > before));
  }
  assert.deepEqual(asked, []);
});

scene("the daemon is killed and comes back: no reload, no gap in the timeline", async () => {
  const name = await create("kept", { start: true });
  const [page, address] = [await newPage(), await relayLink()];
  const wire = await wireTo(address.port);
  address.port = wire.port;
  await page.goto(String(address));
  await isLive(page);
  await goTo(page, `instances/${name}/timeline`);
  await timelineIsWhole(page, name);
  const isSamePage = await mark(page);
  await page.route("**/events/history*", () => undefined); // only the stream can fill the gap
  await order("kill");
  await shows(page, "Reconnecting");
  wire.cut(); // so that things happen before the page is back
  await order("start");
  for (const value of [1, 2, 3]) await touch(name, value);
  await turn(name, "stop");
  wire.mend();
  await isLive(page);
  await touch(name, 4);
  await timelineIsWhole(page, name);
  await page.locator(".page-title .badge", { hasText: "Stopped" }).waitFor();
  await isSamePage();
});

scene("an attempt to reconnect that gets no answer is made again", async () => {
  const page = await visit();
  let swallowed = false;
  await page.route("**/1.0", () => (swallowed = true), { times: 1 });
  await order("kill");
  await eventually(() => assert.ok(swallowed));
  await shows(page, "Reconnecting");
  await order("start");
  await isLive(page);
});

scene("a shell outlives the daemon", async () => {
  const name = await create("shell", { start: true });
  const page = await visit(`instances/${name}/terminal`);
  await enter(page, "word=kept; echo set-$word", "set-kept");
  await order("kill");
  await shows(page, "Reconnecting");
  await order("start");
  await enter(page, "echo still-$word", "still-kept");
});

scene("what is typed before a shell is connected reaches it", async () => {
  const name = await create("early", { start: true });
  const page = await visit(`instances/${name}`);
  const typing = Promise.withResolvers();
  await page.route("**/attach", (route) => typing.promise.then(() => route.continue()));
  await link(page, "Terminal").click();
  await page.locator(".xterm-helper-textarea").focus();
  await page.keyboard.type("word=whole; echo ");
  typing.resolve();
  await enter(page, "is-$word", "is-whole");
});

scene("a change whose answer is lost with the daemon is done once", async () => {
  const name = await create("once");
  const page = await visit(`instances/${name}/snapshots`);
  await page.route(
    "**/snapshots",
    async (route) => {
      await api("POST", `/1.0/instances/${name}/snapshots`, route.request().postData(), {
        headers: {
          "Idempotency-Key": await route.request().headerValue("Idempotency-Key"),
          "X-Troupe-If-Plan": await route.request().headerValue("X-Troupe-If-Plan"),
        },
      });
      await route.abort();
    },
    { times: 1 },
  );
  await button(page.locator("main .stack"), "Take snapshot").click();
  await apply(page, "Take snapshot");
  assert.equal((await get(`/1.0/instances/${name}/snapshots`)).length, 1);
});

scene("a laptop sleeps for an hour: its sockets are dead, and its clock has moved", async () => {
  const [name, goes] = [await create("woken"), await create("goes")];
  const [page, address] = [await newPage(), await relayLink()];
  const wire = await wireTo(address.port);
  address.port = wire.port;
  await page.clock.install();
  await page.goto(String(address));
  await link(page, "Instances").click();
  await row(page, goes).waitFor();
  await goTo(page, `instances/${name}/timeline`);
  await timelineIsWhole(page, name);
  const isSamePage = await mark(page);
  await page.route("**/events/history*", () => undefined);
  wire.cut();
  for (const value of [1, 2, 3]) await touch(name, value);
  await api("DELETE", `/1.0/instances/${goes}`);
  const comes = await create("comes");
  await page.clock.fastForward("01:00:00");
  await shows(page, "Reconnecting"); // its network is not back yet
  wire.mend();
  await timelineIsWhole(page, name);
  await page.keyboard.type("gi");
  await row(page, comes).waitFor();
  await row(page, goes).waitFor({ state: "detached" });
  await shows(row(page, name), "1 hour ago");
  await isSamePage();
});

scene("the timeline goes back to any moment, and forward from there", async () => {
  const name = await create("past");
  for (let value = 0; value < 230; value++) await touch(name, value);
  const [created] = await get(`/1.0/events/history?entity=instance/default/${name}&limit=1000`);
  const page = await visit(`timeline?q=${name}`, { timezoneId: "UTC" });
  const rows = () => page.locator("table").getAttribute("aria-rowcount");
  await eventually(async () => assert.equal(await rows(), "201"));
  await button(page, "Show older").click();
  await eventually(async () => assert.equal(await rows(), "232"));
  await page
    .getByLabel("Go back to")
    .fill(new Date(Date.parse(created.timestamp) - 2000).toISOString().slice(0, 19).replace(/:00$/, ""));
  await shows(page, "No events");
  await eventually(async () => {
    if (await page.locator("table").isVisible()) return; // a click that timed out may have taken effect
    await button(page, "Show newer").click({ timeout: 500 });
    assert.ok(await page.locator("table").isVisible());
  });
  await button(page, "Now").click();
  await eventually(async () => assert.equal(await rows(), "201"));
});

scene("what one types survives what others change, and undoes none of it", async () => {
  const name = await create("both");
  const page = await visit(`instances/${name}/configuration`);
  await field(page, "limits.memory").fill("256MiB");
  await api("PATCH", `/1.0/instances/${name}`, { config: { "user.theirs": "yes" } });
  await field(page, "user.theirs").waitFor();
  await button(page, "Review").click();
  await shows(dialog(page), `lxc config set ${name} limits.memory=256MiB`);
  await api("PATCH", `/1.0/instances/${name}`, { config: { "limits.memory": "128MiB" } });
  await dialog(page).locator("del", { hasText: "128MiB" }).waitFor();
  await apply(page, "Apply");
  const { config } = await get(`/1.0/instances/${name}`);
  assert.deepEqual([config["limits.memory"], config["user.theirs"]], ["256MiB", "yes"]);
  await lxc("rename", name, named("renamed"));
  await page.getByRole("heading", { name: named("renamed") }).waitFor();
});

scene("a warning appears when it is raised", async () => {
  const page = await visit("warnings");
  await shows(page, "No warnings");
  await api("POST", "/internal/faults", { kill: { kind: "scheduler", name: "" } });
  await page.locator(".counter.warnings").waitFor();
  await choose(page, "Actions for Part of the daemon restarted", "Acknowledge");
  await apply(page, "Acknowledge");
  await page.locator(".counter.warnings").waitFor({ state: "detached" });
  await choose(page, "Actions for Part of the daemon restarted", "Delete");
  await apply(page, "Delete");
  await shows(page, "No warnings");
});

await curtain(deleteInstances);
