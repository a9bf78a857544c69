// Prints how soon the overview of a cluster appears, as one JSON object.
import { curtain, isLive, newPage, relayLink, scene, stage } from "./stage.mjs";

const times = [];

scene("the overview in browsers that have nothing of the page", async () => {
  for (let round = 0; round < 10; round++) {
    const [page, address] = [await newPage(), await relayLink()];
    await page.addInitScript(
      (members) =>
        new MutationObserver(() => {
          if (document.querySelectorAll('[aria-label="Usage of the members"] tbody tr').length === members)
            requestAnimationFrame(() => {
              window.shown ??= performance.now();
            });
        }).observe(document, { childList: true, subtree: true }),
      stage.members,
    );
    await page.goto(String(address));
    await isLive(page);
    times.push(Math.round(await (await page.waitForFunction(() => window.shown)).jsonValue()));
    await page.close();
  }
});

await curtain(undefined, () =>
  console.log(JSON.stringify({ median: times.sort((a, b) => a - b)[5], worst: times.at(-1) })),
);
