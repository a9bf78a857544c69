import { once } from "node:events";
import { connect, createServer } from "node:net";
import { afterwards } from "./stage.mjs";

/** A network between the browser and a port of this host, which can fail as that of a sleeping laptop does. */
export async function wireTo(port) {
  const pairs = new Set();
  let down = false;
  const server = createServer((near) => {
    if (down) return near.destroy();
    const far = connect(port, "127.0.0.1");
    const pair = { near, far };
    pairs.add(pair);
    for (const [from, to] of [
      [near, far],
      [far, near],
    ]) {
      from.setNoDelay().pipe(to);
      from.on("error", () => pairs.has(pair) && to.destroy());
    }
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  afterwards(() => server.close());
  return {
    port: server.address().port,
    /** The server loses its connections. The browser hears nothing of it, until it sends on one. */
    cut() {
      down = true;
      for (const { near, far } of pairs) {
        far.unpipe().destroy();
        near
          .unpipe()
          .resume()
          .on("data", () => near.destroy());
      }
      pairs.clear();
    },
    mend() {
      down = false;
    },
  };
}
