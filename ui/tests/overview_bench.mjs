// Prints how soon the overview of a cluster appears, as one JSON object.
import { curtain, isLive, newPage, relayLink, scene, stage } from "./stage.mjs";

const times = { empty_cache: [], reload: [] };

async function shownAt(page) {
  await isLive(page);
  return Math.round(await (await page.waitForFunction(() => window.shown)).jsonValue());
}

scene("the overview in browsers that have nothing of the page", async () => {
  for (let round = 0; round < 10; round++) {
    const [page, address] = [await newPage(), await relayLink()];
    await page.addInitScript(() =>
      new MutationObserver(() => {
        if (document.querySelector('[aria-label="Usage of the members"] tbody tr'))
          requestAnimationFrame(() => {
            window.shown ??= performance.now();
          });
      }).observe(document, { childList: true, subtree: true }),
    );
    await page.goto(String(address));
    times.empty_cache.push(await shownAt(page));
    await page.getByText(`${stage.members} of ${stage.members} members online`).waitFor();
    await page.reload();
    times.reload.push(await shownAt(page));
    const more = page.getByRole("button", { name: "Show all" });
    if (await more.count()) await more.click();
    await page
      .locator('[aria-label="Usage of the members"] tbody tr')
      .nth(stage.members - 1)
      .waitFor();
    await page.close();
  }
});

const summary = ([name, all]) => [name, { median: all.sort((a, b) => a - b)[5], worst: all.at(-1) }];

await curtain(undefined, () => console.log(JSON.stringify(Object.fromEntries(Object.entries(times).map(summary)))));
