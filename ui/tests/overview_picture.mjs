// The picture of the overview in README.md, into stage.folder. The page is at m1, of three members.
import { setTimeout as pause } from "node:timers/promises";
import { isLoaded } from "./looks.mjs";
import { api, curtain, deleteInstances, scene, stage, visit } from "./stage.mjs";

const make = (name, query, more = {}) =>
  api("POST", `/1.0/instances?${query}`, {
    name,
    source: { type: "image", alias: "busybox" },
    start: true,
    config: { "limits.cpu": "1", "limits.memory": "1GiB" },
    ...more,
  });

scene("the overview", async () => {
  await api("PATCH", "/1.0", { config: { "metrics.history.interval": "5" } });
  const shared = { "features.images": "false", "features.profiles": "false" };
  await api("POST", "/1.0/projects", { name: "shop", config: { ...shared, "limits.instances": "8" } });
  for (const [at, name] of ["web-1", "web-2", "db", "cache"].entries())
    await make(name, `project=shop&target=m${(at % 3) + 1}`);
  await make("wiki", "target=m2");
  await make("build", "target=m3", { start: false, source: { type: "none" } });
  await api("PUT", "/1.0/instances/build/state", { action: "start" }).catch(() => undefined);
  await pause(stage.minutes * 60_000); // the charts fill with time
  await api("PATCH", "/1.0/instances/db?project=shop", { config: { "limits.memory": "2GiB" } });
  const page = await visit("", { viewport: { width: 1280, height: 960 } });
  await page.locator(".chart").first().waitFor();
  await isLoaded(page);
  await pause(1000);
  await page.screenshot({ path: `${stage.folder}/overview.png` });
});

await curtain(deleteInstances);
