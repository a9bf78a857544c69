// Prints the figures of docs/reference/performance.md as one JSON object.
import {
  api,
  button,
  create,
  curtain,
  field,
  isLive,
  link,
  named,
  newPage,
  relayLink,
  row,
  scene,
  shows,
  stage,
  visit,
} from "./stage.mjs";

const figures = {};
const share = (all, part) => Math.round([...all].sort((a, b) => a - b)[Math.ceil(all.length * part) - 1] * 10) / 10;
const spread = (all) => ({ median: share(all, 0.5), p95: share(all, 0.95), worst: share(all, 1) });
const now = Date.now; // the one clock that this process and the browser share

/** When the page was first painted, and when it showed instances, in browsers that have nothing of it. */
async function loads() {
  const [paints, lists] = [[], []];
  for (let round = 0; round < 10; round++) {
    const [page, address] = [await newPage(), await relayLink()];
    await page.addInitScript(() =>
      new MutationObserver(() => {
        if (document.querySelector("table[aria-label=Instances] a")) window.listed ??= performance.now();
      }).observe(document, { childList: true, subtree: true }),
    );
    await page.goto(String(address));
    await isLive(page);
    await page
      .context()
      .newCDPSession(page)
      .then((session) => session.send("Network.clearBrowserCache"));
    await page.goto(new URL("/ui/instances", page.url()).href);
    await page.locator("tbody a").first().waitFor();
    const painted = () => performance.getEntriesByName("first-contentful-paint")[0]?.startTime;
    paints.push(await (await page.waitForFunction(painted)).jsonValue());
    lists.push(await page.evaluate(() => window.listed));
    await page.close();
  }
  return { first_paint_ms: spread(paints), list_shown_ms: spread(lists) };
}

/** From the request of another client to the frame without its row. The floor: to its event, in the same browser. */
async function deletions(page) {
  const [gone, heard] = [[], []];
  for (let round = 0; round < 40; round++) {
    const name = await create(`a${round}`);
    await row(page, name).waitFor();
    await page.evaluate(async (name) => {
      const time = Date.now;
      const socket = new WebSocket(`ws://${location.host}/1.0/events?filter=default.instance.*.deleted`);
      const event = new Promise((resolve) =>
        socket.addEventListener("message", ({ data }) => data.includes("instance-deleted") && resolve(time())),
      );
      const frame = new Promise((resolve) => {
        const look = () =>
          document.querySelector(`a[href$="/${name}"]`) ? requestAnimationFrame(look) : resolve(time());
        look();
      });
      window.times = Promise.all([frame, event]).finally(() => socket.close());
      await new Promise((resolve) => socket.addEventListener("open", resolve));
    }, name);
    const began = now();
    await api("DELETE", `/1.0/instances/${name}`);
    const [frame, event] = await page.evaluate(() => window.times);
    gone.push(frame - began);
    heard.push(event - began);
  }
  return { row_gone_ms: spread(gone), floor_event_heard_ms: spread(heard) };
}

/** The time from frame to frame while the page is scrolled to its end, 100 pixels a frame. */
function frames(page) {
  return page.evaluate(async () => {
    const times = [];
    for (scrollTo(0, 0); scrollY + innerHeight < document.documentElement.scrollHeight - 1; scrollBy(0, 100))
      times.push(await new Promise(requestAnimationFrame));
    scrollTo(0, 0);
    return times.slice(1).map((time, at) => time - times[at]);
  });
}

scene("first visit", async () => {
  const began = now();
  const page = await visit();
  await button(page, "Create the first instance").click();
  await field(page, "Name").fill(named("first"));
  await button(page, "Create and start").click();
  await link(page, "Terminal").click();
  await shows(page.locator(".xterm-rows"), "#");
  figures.first_visit_to_prompt_ms = Math.round(now() - began);
  figures.one_instance = { ...(await loads()), ...(await deletions(await visit())) };
});

scene("many instances", async () => {
  for (let number = 1; number < stage.instances; number++) await create(`n${number}`);
  const loaded = await loads();
  const page = await visit();
  await isLive(page);
  await shows(page, `${stage.instances.toLocaleString("en")} instances`);
  const scrolled = { frame_ms: spread(await frames(page)) };
  const floor = await newPage();
  await floor.setContent(
    `<table>${`<tr height=44>${"<td>some text</td>".repeat(8)}</tr>`.repeat(stage.instances)}</table>`,
  );
  scrolled.floor_plain_table_frame_ms = spread(await frames(floor));
  await floor.close();
  figures[`${stage.instances}_instances`] = { ...loaded, ...scrolled, ...(await deletions(page)) };
  await field(page, "Filter instances").fill("status:stopped");
  await field(page, "Select all").check();
  const began = now();
  await button(page, "Delete").click();
  await button(page, `Delete ${stage.instances - 1} of ${stage.instances - 1}`).click();
  await shows(page, `${stage.instances - 1} of ${stage.instances - 1} done`);
  figures.all_stopped_ones_planned_and_deleted_ms = Math.round(now() - began);
});

await curtain(undefined, () => console.log(JSON.stringify(figures)));
