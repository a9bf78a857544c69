import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";

/** What these files of src/ export, for Node.js. */
export async function sources(...files) {
  const contents = files.map((file) => `export * from "./${file}";`).join("\n");
  const resolveDir = join(dirname(fileURLToPath(import.meta.url)), "../src");
  const { outputFiles } = await build({ stdin: { contents, resolveDir }, bundle: true, format: "esm", write: false });
  return import(`data:text/javascript;base64,${Buffer.from(outputFiles[0].contents).toString("base64")}`);
}

// The page is written for browsers, and Node.js 18 lacks this.
Array.prototype.with ??= function (at, value) {
  return this.map((each, number) => (number === at ? value : each));
};
