// The picture of the topology in docs/how-to/web-ui.md, into stage.picture.
import { inProject, node } from "./ovn.mjs";
import { curtain, scene, stage, visit } from "./stage.mjs";

scene("picture", async () => {
  const shop = inProject(stage.project);
  await shop.network("app", "10.1.0.1/24");
  await shop.network("data", "10.2.0.1/24");
  await shop.peer("app", "to-data", "data");
  await shop.peer("data", "to-app", "app");
  await shop.peer("data", "backup", "vault", "ops");
  for (const name of ["web-1", "web-2"]) await shop.instance(name, "app", { start: true });
  await shop.instance("web-3", "app");
  await shop.instance("db-1", "data", { start: true });
  for (let number = 1; number <= 12; number++) await shop.instance(`worker-${number}`, "data");
  await shop.post("networks/app/load-balancers", {
    listen_address: "198.51.100.10",
    backends: [2, 3].map((host) => ({ name: `web${host}`, target_address: `10.1.0.${host}` })),
  });
  const page = await visit(`topology?project=${stage.project}`, { viewport: { width: 1280, height: 840 } });
  for (const [title, text] of [
    ["app router", "m1"],
    ["data router", "m1"],
    ["web-1", "10.1.0.2"],
    ["backup"],
    ["198.51.100.10"],
  ])
    await node(page, title, text).waitFor();
  await page.screenshot({ path: stage.picture });
});

await curtain();
