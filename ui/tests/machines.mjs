import assert from "node:assert/strict";
import { isAccessible, isLoaded } from "./looks.mjs";
import {
  api,
  apply,
  button,
  choose,
  curtain,
  deleteInstances,
  eventually,
  field,
  get,
  link,
  lxc,
  named,
  scene,
  shows,
  stage,
  visit,
} from "./stage.mjs";

const { vm } = stage;
const radio = (page, name) => page.getByRole("radio", { name, exact: true });
const textOnScreen = () => lxc("exec", vm, "--", "cat", "/dev/vcs1");

/** How many pixels are lit, and how many differ between the page's canvas and the server's own picture of the screen. */
function compareWithPicture(page) {
  return page.evaluate(async (url) => {
    const canvas = document.querySelector(".surface canvas");
    const picture = await createImageBitmap(await (await fetch(url)).blob());
    const lit = (source) => {
      const context = new OffscreenCanvas(picture.width, picture.height).getContext("2d");
      context.drawImage(source, 0, 0);
      return context
        .getImageData(0, 0, picture.width, picture.height)
        .data.filter((_, at) => at % 4 === 1)
        .map((green) => green > 80);
    };
    const [ours, theirs] = [lit(canvas), lit(picture)];
    return { lit: theirs.filter(Boolean).length, differ: ours.filter((on, at) => on !== theirs[at]).length };
  }, `/1.0/instances/${vm}/console?type=vga`);
}

scene("the screen of a machine shows its login, and takes keys", async () => {
  await eventually(async () => assert.match(await textOnScreen(), /login:/));
  const page = await visit(`instances/${vm}/screen`);
  await isLoaded(page);
  await eventually(async () => {
    const { lit, differ } = await compareWithPicture(page);
    assert.ok(lit > 200 && differ <= 32, `${differ} of ${lit} pixels differ`); // the cursor blinks
  });
  await page.keyboard.type("ada", { delay: 50 });
  await button(page, "Type text").click();
  await field(page, "Text to type").fill("-B_2");
  await button(page, "Send").click();
  await eventually(async () => assert.match(await textOnScreen(), /login: ada-B_2/));
  await lxc("exec", vm, "--", "sh", "-c", "echo >/dev/tty2"); // Linux switches only to a console that was used
  await choose(page, "Keys", "Ctrl-Alt-F2");
  await eventually(async () => assert.equal(await lxc("exec", vm, "--", "cat", "/sys/class/tty/tty0/active"), "tty2"));
  await isAccessible(page, "the screen");
  await button(page, "Full screen").click();
  await page.locator(".screen:fullscreen").waitFor();
});

scene("its text console and its terminal answer", async () => {
  const page = await visit(`instances/${vm}/console`);
  for (const tab of ["Console", "Terminal"]) {
    await link(page, tab).click();
    await page.locator(`.tabs [aria-current]:text("${tab}")`).waitFor();
    await isLoaded(page);
    await page.locator(".xterm").click();
    await page.keyboard.type(`echo ${tab}-$((6 * 7))\n`);
    await shows(page.locator(".xterm-rows"), `${tab}-42`);
  }
});

scene("an ISO image comes in the step that makes the machine, and discs are changed while it is off", async () => {
  const name = named("iso");
  const devices = async () => (await get(`/1.0/instances/${name}`)).devices;
  const page = await visit("create");
  await radio(page, "ISO").check();
  await radio(page, "From a URL").check();
  await field(page, "URL").fill(`${stage.web}/installer.iso`);
  await field(page, "Name").fill(name);
  await field(page, "Disk").fill("100MiB");
  await page.getByLabel("Start it after creation").uncheck();
  await button(page, "Create").click();
  await shows(page, `${name} is stopped`);
  assert.deepEqual((await devices()).cd0, {
    type: "disk",
    pool: "default",
    source: "installer",
    "boot.priority": "10",
  });

  await choose(page, "More actions", "Change disc");
  await shows(page, "In the drive: installer");
  await radio(page, "Upload").check();
  await field(page, "ISO file").setInputFiles({
    name: "Drivers (2).ISO",
    mimeType: "application/x-iso9660-image",
    buffer: Buffer.alloc(1 << 20, 1),
  });
  await page.getByLabel("Boot from the disc").uncheck();
  await apply(page, "Apply");
  assert.deepEqual((await devices()).cd0, { type: "disk", pool: "default", source: "Drivers-2" });
  await choose(page, "More actions", "Change disc");
  await radio(page, "Eject").check();
  await apply(page, "Apply");
  assert.deepEqual(Object.keys(await devices()), ["root"]);
  await api("DELETE", `/1.0/instances/${name}`);
});

await curtain(() => deleteInstances([vm]));
