// What every page must be, whatever it shows.
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { createRequire } from "node:module";

const axe = await readFile(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");
const standards = ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa"];

export async function isLoaded(page) {
  await page.locator("h1").waitFor();
  await page.waitForFunction(() => !document.querySelector(".waiting, .cover"));
}

/** By axe, WCAG 2.2 AA. `only`: some of its rules. */
export async function isAccessible(page, where, only) {
  if (!(await page.evaluate(() => "axe" in window))) {
    await page.evaluate(axe);
    // Text that is fading in has too little contrast.
    await page.evaluate(() => {
      const still = new CSSStyleSheet();
      still.replaceSync(".late, .waiting { animation: none }");
      document.adoptedStyleSheets.push(still);
    });
  }
  const runOnly = only ? { type: "rule", values: only } : { type: "tag", values: standards };
  // What a guest draws in its terminal has the colours that the guest chooses.
  const judge = (options) => window.axe.run({ exclude: [".xterm-rows"] }, options);
  const { violations } = await page.evaluate(judge, { runOnly, resultTypes: ["violations"], preload: false });
  const found = violations.flatMap(({ id, nodes }) =>
    nodes.map((node) => `${id}: ${node.html.slice(0, 200)} ${node.failureSummary}`),
  );
  assert.deepEqual(found, [], where);
}

export async function fitsItsWidth(page, where) {
  const [needed, there] = await page.evaluate(() => [
    document.documentElement.scrollWidth,
    document.documentElement.clientWidth,
  ]);
  assert.ok(needed <= there, `${where} is ${needed} pixels wide`);
}

export async function showsAllColumns(page, where) {
  const hidden = await page.locator(".table").evaluateAll((all) => all.map((one) => one.scrollWidth - one.clientWidth));
  assert.deepEqual(hidden.filter(Boolean), [], `${where}: so many pixels of a table are out of sight`);
}
