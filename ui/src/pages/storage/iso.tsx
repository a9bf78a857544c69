import { useSignal } from "@preact/signals";
import type { Config } from "../../api/types";
import type { Change } from "../../changes/change";
import { fetchedIso, isoName, uploadedVolume } from "../../changes/storage";
import { usePools, useVolumes } from "../../live/lists";
import { mayInProject } from "../../live/session";
import { FileField, firstUnlessChosen, Segments, SelectField, TextField } from "../../widgets/fields";

type Way = "here" | "upload" | "url";

interface Chosen {
  /** What brings the image to the server; none if it is there. */
  before: Change[];
  /** The device that is a drive with it. */
  disc: Config;
}

/** An ISO image that is there, is uploaded, or is fetched by the server: the fields, and what they come to. */
export function useIso(project: string, target?: string, onlyNew = false) {
  const volumes = useVolumes(project).data ?? [];
  const isos = volumes.filter(
    (one) => one.content_type === "iso" && (!target || [target, "none"].includes(one.location)),
  );
  const pools = (usePools(project).data ?? []).map(({ name }) => name);
  const [file, url, sha256] = [useSignal<File | undefined>(undefined), useSignal(""), useSignal("")];
  const ways: [Way, string][] = [
    ...(isos.length > 0 && !onlyNew ? [["here", "On this server"] as [Way, string]] : []),
    ...(mayInProject("can_create_storage_volumes", project)
      ? ([
          ["upload", "Upload"],
          ["url", "From a URL"],
        ] as [Way, string][])
      : []),
  ];
  const way = firstUnlessChosen(
    useSignal(""),
    ways.map(([each]) => each),
  );
  const existing = firstUnlessChosen(
    useSignal(""),
    isos.map(({ pool, name }) => `${pool}/${name}`),
  );
  const pool = firstUnlessChosen(useSignal("default"), pools);

  const choice = (): Chosen | string => {
    const [there = "", source = ""] = existing.value.split("/");
    if (way.value === "here") return { before: [], disc: { type: "disk", pool: there, source } };
    const origin = way.value === "url" ? url.value.trim() : file.value?.name;
    if (!origin) return way.value === "url" ? "Enter the URL of the ISO image." : "Choose an ISO image.";
    let name = isoName(origin);
    for (let number = 2; volumes.some((one) => one.name === name && one.pool === pool.value); number++)
      name = `${isoName(origin)}-${number}`;
    const wish = { project, pool: pool.value, name, target };
    const brings =
      way.value === "upload" && file.value
        ? uploadedVolume(wish, file.value, "iso")
        : fetchedIso(wish, origin, sha256.value.trim());
    return { before: [brings], disc: { type: "disk", pool: pool.value, source: name } };
  };

  const fields = (
    <>
      <Segments label="Source of the ISO image" of={way} options={ways} />
      {way.value === "here" && (
        <SelectField label="ISO image" of={existing} options={isos.map(({ pool, name }) => `${pool}/${name}`)} />
      )}
      {way.value === "upload" && <FileField label="ISO file" of={file} accept=".iso" />}
      {way.value === "url" && (
        <TextField label="URL" of={url} placeholder="https://…/installer.iso" help="The server downloads the file." />
      )}
      {way.value === "url" && (
        <TextField
          label="SHA-256"
          of={sha256}
          help="A file with another checksum is refused. Required for an http:// URL."
        />
      )}
      {way.value !== "here" && pools.length > 1 && <SelectField label="Store in pool" of={pool} options={pools} />}
    </>
  );
  return { fields, chosen: choice() };
}
