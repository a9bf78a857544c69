import { useSignal } from "@preact/signals";
import { Download, File as FileIcon, Folder, FolderPlus, Link, Upload } from "lucide-preact";
import { asApiError, request } from "../../api/http";
import { inTurns } from "../../api/turns";
import type { Instance } from "../../api/types";
import { withQuery } from "../../api/urls";
import { fileDeletion, filePush, folderCreation } from "../../changes/instances";
import { instanceThing, urlOf } from "../../changes/things";
import { touches } from "../../live/instances";
import { Query, useQuery } from "../../live/query";
import { propose, Review } from "../../review/review";
import { askName, removal } from "../../review/usual_actions";
import { size } from "../../text/units";
import { Actions } from "../../widgets/actions";
import { Empty, Loaded, Notice, When } from "../../widgets/basics";
import { CodeField } from "../../widgets/code_field";
import { download } from "../../widgets/download";
import { draftOf } from "../../widgets/draft";
import { bound } from "../../widgets/fields";
import { href, parameter } from "../../widgets/router";
import { type Column, Table } from "../../widgets/table";

interface Entry {
  path: string;
  type?: string;
  size?: number;
  mode?: string;
  owner?: string;
  modified?: string;
}
type Content = Entry & { names?: string[]; text?: string };

const textMax = 1 << 20;
const looking = inTurns(3);

const fileUrl = (instance: Instance, path: string) => withQuery(urlOf(instanceThing(instance), "/files"), { path });
const pageOf = ({ name, project }: Instance, path: string) => href(["instances", name, "files"], project, { path });
const baseName = (path: string) => path.slice(path.lastIndexOf("/") + 1);
const within = (folder: string, name: string) => `${folder.replace(/\/$/, "")}/${name}`;

async function look(instance: Instance, path: string): Promise<Entry> {
  const { headers } = await request({ method: "HEAD", url: fileUrl(instance, path) });
  const told = (name: string) => headers.get(`X-LXD-${name}`) ?? undefined;
  const modified = told("modified")?.replace(" ", "T").replace(/ .*/, "Z");
  return {
    path,
    type: told("type"),
    size: Number(headers.get("Content-Length")),
    mode: told("mode"),
    owner: `${told("uid")}:${told("gid")}`,
    modified,
  };
}

/** Nothing if it is no plain text, or more than its head has said: the guest writes it, and it may never end. */
async function textOf(answer: Response): Promise<string | undefined> {
  const reader = answer.body?.pipeThrough(new TextDecoderStream("utf-8", { fatal: true, ignoreBOM: true })).getReader();
  let text = "";
  try {
    for (let part = await reader?.read(); part?.value; part = await reader?.read()) {
      text += part.value;
      // A text field would change the ends of lines that have a carriage return.
      if (text.length > textMax || /[\0\r]/.test(part.value)) return void reader?.cancel();
    }
  } catch {
    return undefined;
  }
  return text;
}

async function read(instance: Instance, path: string): Promise<{ metadata: Content }> {
  // An answer to HEAD has no words for what is wrong: then the GET says them.
  const entry = await look(instance, path).catch((problem) =>
    asApiError(problem).unreachable ? Promise.reject(problem) : undefined,
  );
  if (entry?.type === "file" && (entry.size ?? 0) > textMax) return { metadata: entry };
  const answer = await request({ method: "GET", url: fileUrl(instance, path) });
  if (entry?.type === "directory") return { metadata: { ...entry, names: (await answer.json()).metadata } };
  return { metadata: { path, ...entry, text: await textOf(answer) } };
}

function FolderView({ instance, path, names }: { instance: Instance; path: string; names: string[] }) {
  // A folder tells its names only. The rest is asked for the rows in sight.
  const known = useSignal({ names, entries: new Map<string, Entry>() });
  if (known.peek().names !== names) known.value = { names, entries: new Map() };
  const { entries } = known.value;
  const lookAt = (shown: Entry[]) => {
    for (const { path } of shown.filter((one) => !entries.has(one.path))) {
      entries.set(path, { path });
      void looking(() => look(instance, path)).then(
        (entry) => {
          entries.set(path, entry);
          known.value = { ...known.peek() };
        },
        () => undefined, // a device or a socket: its name is all there is to show
      );
    }
  };
  const named = ({ path, type }: Entry) => (
    <a class="named" href={pageOf(instance, path)}>
      {type === "directory" ? <Folder /> : type === "symlink" ? <Link class="faint" /> : <FileIcon class="faint" />}
      {baseName(path)}
    </a>
  );
  const columns: Column<Entry>[] = [
    { title: "Name", value: ({ path }) => baseName(path), cell: named, look: "name" },
    { title: "Size", cell: (one) => one.type === "file" && size(one.size ?? 0), look: "number" },
    { title: "Mode", cell: ({ mode }) => mode, look: "code", minor: true },
    { title: "Owner", cell: ({ owner }) => owner, look: "code", minor: true },
    { title: "Changed", cell: ({ modified }) => modified && <When time={modified} />, minor: true },
  ];
  const actions = (one: Entry) => [
    one.type === "file" && {
      label: "Download",
      icon: Download,
      run: () => download(fileUrl(instance, one.path), baseName(one.path)),
    },
    removal([fileDeletion(instance, one.path)]),
  ];
  const rows = names.map((name) => entries.get(within(path, name)) ?? { path: within(path, name) });
  return (
    <Table
      label="Files"
      rows={rows}
      columns={columns}
      keyOf={({ path }) => path}
      nameOf={({ path }) => baseName(path)}
      actions={actions}
      onShown={lookAt}
      empty={<Empty title="This directory is empty" />}
    />
  );
}

function TextView({
  instance,
  path,
  text,
  reread,
}: {
  instance: Instance;
  path: string;
  text: string;
  reread: () => void;
}) {
  const edit = draftOf<{ of: string; typed: string } | null>(fileUrl(instance, path), null);
  const mine = edit.value?.typed === text ? null : edit.value;
  const shown = bound(mine?.typed ?? text, (typed) => {
    edit.value = { of: mine?.of ?? text, typed };
  });
  const forget = () => {
    edit.value = null;
  };
  // The guest's own writes have no event.
  const precondition = async () => {
    if ((await read(instance, path)).metadata.text === text) return;
    reread();
    throw new Error("The file has changed in the instance, and was not saved. Your text is kept.");
  };
  const jobs = mine
    ? [[{ ...filePush(instance, path, new Blob([mine.typed]), baseName(path)), precondition }]]
    : "Nothing was changed.";
  return (
    <div class="tile">
      <Review key={text} verb="Save" jobs={jobs} onDone={forget}>
        {mine && mine.of !== text && (
          <Notice tone="busy">
            <p>
              The file has changed since you opened it, and your text is not saved. Saving overwrites those changes.
            </p>
            <details>
              <summary>The file as it is now</summary>
              <pre>{text}</pre>
            </details>
          </Notice>
        )}
        <CodeField label={baseName(path)} of={shown} rows={26} />
        {mine && <Actions of={[{ label: "Discard my changes", run: forget }]} />}
      </Review>
    </div>
  );
}

function chooseFiles(instance: Instance, folder: string): void {
  const input = Object.assign(document.createElement("input"), { type: "file", multiple: true });
  input.onchange = () =>
    propose(
      "Upload",
      [...(input.files ?? [])].map((file) => [filePush(instance, within(folder, file.name), file, file.name)]),
    );
  input.click();
}

function ContentView({
  instance,
  content: { path, type, names, text },
  reread,
}: {
  instance: Instance;
  content: Content;
  reread: () => void;
}) {
  if (names) return <FolderView instance={instance} path={path} names={names} />;
  if (text === undefined)
    return <Notice>This file is too large to show, or is not plain text. You can download it.</Notice>;
  if (type !== "symlink") return <TextView key={path} instance={instance} path={path} text={text} reread={reread} />;
  const target = text.startsWith("/") ? text : within(path.slice(0, path.lastIndexOf("/")), text);
  return (
    <Notice>
      Symbolic link to <a href={pageOf(instance, target)}>{text}</a>
    </Notice>
  );
}

export function FilesTab({ instance }: { instance: Instance }) {
  const path = parameter("path") || "/";
  const query = useQuery(
    fileUrl(instance, path),
    () => new Query(() => read(instance, path), touches(instance.project, instance.name)),
  );
  const parts = path.split("/").filter(Boolean);
  const type = query.data?.type;
  const newFolder = {
    title: `New directory in ${path}`,
    verb: "Create",
    change: (name: string) => folderCreation(instance, within(path, name)),
  };
  return (
    <>
      <div class="toolbar">
        <nav class="path" aria-label="Path">
          <a href={pageOf(instance, "/")}>{instance.name}</a>
          {parts.map((part, at) => (
            <a key={at} href={pageOf(instance, `/${parts.slice(0, at + 1).join("/")}`)}>
              {part}
            </a>
          ))}
        </nav>
        <Actions
          of={[
            type === "directory" && { label: "Upload", icon: Upload, run: () => chooseFiles(instance, path) },
            type === "directory" && { label: "New directory", icon: FolderPlus, run: () => askName(newFolder) },
            type === "file" && {
              label: "Download",
              icon: Download,
              run: () => download(fileUrl(instance, path), baseName(path)),
            },
          ]}
        />
      </div>
      <Loaded from={query}>
        {(content) => <ContentView instance={instance} content={content} reread={() => query.renew()} />}
      </Loaded>
    </>
  );
}
