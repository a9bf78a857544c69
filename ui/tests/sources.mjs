import { join } from "node:path";
import { build } from "esbuild";

/** What these files of src/ export, for Node.js. */
export async function sources(...files) {
  const contents = files.map((file) => `export * from "./${file}";`).join("\n");
  const resolveDir = join(import.meta.dirname, "../src");
  const { outputFiles } = await build({ stdin: { contents, resolveDir }, bundle: true, format: "esm", write: false });
  return import(`data:text/javascript;base64,${Buffer.from(outputFiles[0].contents).toString("base64")}`);
}
