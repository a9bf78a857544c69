// What the scenes stand on: the daemon that tests/e2e/ui_stage.py has made, `troupe ui`, and Chromium.
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { request } from "node:http";
import { Socket } from "node:net";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";
import { promisify } from "node:util";
import { chromium } from "playwright-core";

export const stage = JSON.parse(process.env.STAGE);
/** Bounds a wait on a machine that other tests keep busy. It measures nothing. */
export const patience = Number(process.env.PATIENCE ?? 90_000);

/** All that is made on the host carries the daemon's tag. */
export const named = (word) => `${word}-${stage.tag}`;

let orders;
export async function order(what) {
  orders ??= new Socket({ fd: stage.orders });
  orders.write(`${what}\n`);
  await once(orders, "data");
}

export async function run(program, ...words) {
  const running = promisify(execFile)(program, words, { timeout: patience, maxBuffer: 1 << 26 });
  running.child.stdin.end();
  return (await running).stdout.trim();
}
export const lxc = (...words) => run("lxc", ...words);

/** As another client, on the unix socket. It waits for the operation, if there is one. */
export async function api(method, path, body, { dir = stage.dir, headers = {} } = {}) {
  const asking = request({ socketPath: `${dir}/unix.socket`, method, path, headers, agent: false });
  asking.end(body === undefined || typeof body === "string" ? body : JSON.stringify(body));
  const [answer] = await once(asking, "response");
  const text = Buffer.concat(await answer.toArray()).toString();
  if (answer.headers["content-type"] !== "application/json") return text;
  const { type, error, metadata } = JSON.parse(text);
  if (type === "error") throw new Error(`${method} ${path}: ${error}`);
  if (type !== "async" || metadata.class !== "task") return metadata;
  const ended = await api("GET", `/1.0/operations/${metadata.id}/wait`, undefined, { dir });
  assert.equal(ended.err, "", `${method} ${path}`);
  return ended;
}
export const get = (path) => api("GET", path);

export async function create(word, more = {}, query = "") {
  const source = more.start ? { type: "image", alias: "busybox" } : { type: "none" };
  await api("POST", `/1.0/instances${query}`, { name: named(word), source, ...more });
  return named(word);
}
export const turn = (name, action) => api("PUT", `/1.0/instances/${name}/state`, { action, force: true, timeout: -1 });

export async function deleteInstances(keep = []) {
  for (const { name, project, status } of await get("/1.0/instances?recursion=1&all-projects=true")) {
    if (keep.includes(name)) continue;
    if (status !== "Stopped")
      await api("PUT", `/1.0/instances/${name}/state?project=${project}`, { action: "stop", force: true });
    await api("DELETE", `/1.0/instances/${name}?project=${project}`);
  }
}

/** Waits until the check does not throw. */
export async function eventually(check) {
  for (const end = Date.now() + patience; ; await pause(50)) {
    try {
      return await check();
    } catch (problem) {
      if (Date.now() > end) throw problem;
    }
  }
}

let browser;
let undoings = [];
let complaints = [];
let visited = [];
export const afterwards = (undo) => undoings.unshift(undo);

/** A browser that nobody has used yet. Whatever its page throws, or its content security policy refuses, fails the scene. */
export async function newPage(options = {}) {
  browser ??= await chromium.launch({
    executablePath: stage.chromium,
    args: ["--disable-background-networking", "--disable-component-update", "--disable-quic"],
  });
  const context = await browser.newContext({
    viewport: { width: 1280, height: 800 },
    ignoreHTTPSErrors: true,
    locale: "en-GB",
    ...options,
  });
  afterwards(() => context.close());
  context.setDefaultTimeout(patience);
  const page = await context.newPage();
  visited.push(page);
  page.on("pageerror", (problem) => complaints.push(problem.stack));
  page.on("dialog", (dialog) =>
    dialog.type() === "beforeunload" ? dialog.accept() : complaints.push(dialog.message()),
  );
  page.on("console", (message) => /Content Security Policy/.test(message.text()) && complaints.push(message.text()));
  return page;
}

/** The one-time link of a `troupe ui` that runs until the scene ends. */
export async function relayLink() {
  const relay = spawn("troupe", ["ui", "--no-open"], { stdio: ["ignore", "pipe", "ignore"] });
  afterwards(() => relay.kill());
  const [link] = await once(createInterface({ input: relay.stdout }), "line");
  return new URL(link);
}

export const isLive = (page) => page.locator(".link.live").waitFor();

/** Goes to another address as a link of the page does, without loading anew. */
export const goTo = (page, address) =>
  page.evaluate((url) => {
    history.pushState(null, "", url);
    dispatchEvent(new PopStateEvent("popstate"));
  }, `/ui/${address}`);

export async function visit(address = "instances", options = {}) {
  const page = await newPage(options);
  await page.goto(String(await relayLink()));
  await isLive(page);
  await goTo(page, address);
  return page;
}

export const button = (within, name) => within.getByRole("button", { name, exact: true });
export const link = (within, name) => within.getByRole("link", { name, exact: true });
export const tab = (page, name) => link(page.locator(".tabs"), name);
export const field = (within, name) => within.getByLabel(name, { exact: true });
export const row = (page, text) => page.locator("tbody tr", { hasText: text });
export const dialog = (page) => page.getByRole("dialog");
export const shows = (within, text) => within.getByText(text).first().waitFor();

/** The text that an input shows: its chosen option, its value, or else its placeholder. */
export const shownIn = (within, name) =>
  field(within, name).evaluate((one) => one.selectedOptions?.[0].text ?? (one.value || one.placeholder));

/** Applies what the dialog has planned, and waits until that is done. */
export async function apply(page, verb) {
  await button(dialog(page), verb).click();
  await dialog(page).waitFor({ state: "detached" });
}

export async function choose(page, menu, action) {
  await button(page, menu).click();
  await button(page.getByRole("group", { name: menu }), action).click();
}

const scenes = [];
export const scene = (title, play) => scenes.push({ title, play });

async function playOne({ title, play }) {
  const began = Date.now();
  try {
    await play();
    assert.deepEqual(complaints, []);
    console.error(`ok      ${title} (${Date.now() - began} ms)`);
  } catch (problem) {
    process.exitCode = 1;
    console.error(`FAILED  ${title}\n${problem.stack ?? problem}\n${complaints.join("\n")}`);
    for (const page of visited.filter((each) => !each.isClosed()))
      console.error(`--- ${page.url()}\n${(await page.innerText("body").catch(String)).slice(0, 3000)}\n---`);
  }
  for (const undo of undoings) await Promise.resolve(undo()).catch(console.error);
  [undoings, complaints, visited] = [[], [], []];
}

/** Plays the scenes of the file, and ends the process. */
export async function curtain(afterEach, atLast) {
  for (const each of scenes.filter(({ title }) => new RegExp(process.env.SCENE ?? "").test(title))) {
    await playOne(each);
    await afterEach?.();
  }
  await atLast?.();
  await browser?.close();
  process.exit();
}
