// node build.mjs FOLDER: writes the page there, as the daemon serves it.
import { mkdir, readdir, readFile, rename, rm, writeFile } from "node:fs/promises";
import { basename, join, resolve } from "node:path";
import { promisify } from "node:util";
import { brotliCompress, gzip } from "node:zlib";
import { build } from "esbuild";

const here = import.meta.dirname;
const folder = resolve(process.argv[2]);
const fresh = `${folder}.new`;

async function put(name, content) {
  const file = join(fresh, name);
  await Promise.all([
    writeFile(file, content),
    writeFile(`${file}.gz`, await promisify(gzip)(content, { level: 9 })),
    writeFile(`${file}.br`, await promisify(brotliCompress)(content)),
  ]);
}

const { outputFiles, metafile } = await build({
  absWorkingDir: here,
  entryPoints: ["src/main.tsx", "src/styles/page.css", "src/icon.svg"],
  outdir: "assets",
  entryNames: "[name]-[hash]",
  chunkNames: "[name]-[hash]",
  loader: { ".svg": "copy", ".md": "text" },
  format: "esm",
  target: "es2022",
  bundle: true,
  splitting: true,
  minify: true,
  metafile: true,
  write: false,
});

function made(source) {
  return Object.entries(metafile.outputs).find(
    ([name, output]) =>
      (output.entryPoint ?? Object.keys(output.inputs)[0]) === source && name.endsWith(ending(source)),
  );
}
const ending = (source) => source.slice(source.lastIndexOf(".")).replace("tsx", "js");

const [script, { imports }] = made("src/main.tsx");
const head = [
  `<link rel="icon" href="/ui/${made("src/icon.svg")[0]}">`,
  `<link rel="stylesheet" href="/ui/${made("src/styles/page.css")[0]}">`,
  `<script type="module" src="/ui/${script}"></script>`,
  ...imports
    .filter(({ kind }) => kind === "import-statement")
    .map(({ path }) => `<link rel="modulepreload" href="/ui/${path}">`),
];

/** The licence of each package that has code in the page. */
async function licences() {
  const packages = new Set(
    Object.keys(metafile.inputs).flatMap((file) => /^node_modules\/(@[^/]+\/)?[^/]+/.exec(file)?.[0] ?? []),
  );
  const texts = [...packages].sort().map(async (place) => {
    const { name, version } = JSON.parse(await readFile(join(here, place, "package.json"), "utf8"));
    const files = (await readdir(join(here, place))).filter((file) => /^(licen[sc]e|authors)/i.test(file));
    const words = await Promise.all(files.map((file) => readFile(join(here, place, file), "utf8")));
    return `${name} ${version}\n\n${words.join("\n")}`;
  });
  return (await Promise.all(texts)).join(`\n${"=".repeat(80)}\n`);
}

await rm(fresh, { recursive: true, force: true });
await mkdir(join(fresh, "assets"), { recursive: true });
const page = await readFile(join(here, "src/index.html"), "utf8");
await Promise.all([
  put("index.html", page.replace("<!-- assets -->", head.join("\n"))),
  put("licences.txt", await licences()),
  ...outputFiles.map((file) => put(join("assets", basename(file.path)), file.contents)),
]);
await rm(folder, { recursive: true, force: true });
await rename(fresh, folder);
