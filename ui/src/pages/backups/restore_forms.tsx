import { useSignal } from "@preact/signals";
import type { Config, Instance, Kept } from "../../api/types";
import { partsOf, path } from "../../api/urls";
import { differences } from "../../changes/differences";
import { instanceImport } from "../../changes/instances";
import { restoring, snapshotting } from "../../changes/kept";
import { uploadedVolume } from "../../changes/storage";
import { type Thing, urlOf } from "../../changes/things";
import { about, useLive } from "../../live/query";
import { session } from "../../live/session";
import { ReviewDialog } from "../../review/review";
import { CheckField, TextField } from "../../widgets/fields";

export const noteKey = "user.snapshot_description";

const suffixes: Record<string, string> = {
  gzip: ".gz",
  pigz: ".gz",
  bzip2: ".bz2",
  xz: ".xz",
  lzma: ".lzma",
  zstd: ".zst",
};

/** The URL of a backup's archive, and the name to save it under. */
export function archiveOf(thing: Thing, backup: string) {
  const key = "backups.compression_algorithm";
  const ofProject = session.value?.projects.find(({ name }) => name === thing.project)?.config[key];
  const [program = ""] = (ofProject ?? session.value?.server.config[key] ?? "gzip").split(" ");
  return {
    url: urlOf(thing, path`/backups/${backup}/export`),
    name: `${thing.name}-${backup}.tar${suffixes[program] ?? ""}`,
  };
}

function settingsOf({ config = {}, devices, profiles }: Partial<Instance>) {
  const own: Config = Object.fromEntries(
    Object.entries(config).filter(([key]) => !key.startsWith("volatile.") && key !== noteKey),
  );
  return { config: own, devices, profiles };
}

export function SnapshotRestoreForm({ thing, name, snapshot }: { thing: Thing; name: string; snapshot: Kept }) {
  const saves = useSignal(false);
  const now = useLive<Instance>(thing.noun === "instance" ? urlOf(thing) : undefined, about("instance"));
  const restore = restoring(thing, name, snapshot.stateful ?? false);
  if (now.data) restore.differences = differences(settingsOf(now.data), settingsOf(snapshot));
  if (now.data && now.data.status !== "Stopped") restore.outcome += " The instance is down for a moment.";
  const job = [
    ...(saves.value ? [snapshotting(thing, "", false, undefined, `Before the restore of ${name}`)] : []),
    restore,
  ];
  const option = <CheckField label="Take a snapshot first" of={saves} help="Then this restore can be undone." />;
  const loading = thing.noun === "instance" && !now.data;
  return (
    <ReviewDialog
      title={restore.title}
      verb="Restore"
      jobs={loading ? (now.error?.message ?? "Loading") : [job]}
      option={option}
      danger
    />
  );
}

/** The archive goes through the browser, since the API imports only what is uploaded. */
export function BackupRestoreForm({ thing, backup }: { thing: Thing; backup: string }) {
  const name = useSignal(`${thing.name}-restored`);
  const [archive, project = "default", typed] = [archiveOf(thing, backup), thing.project, name.value.trim()];
  const pool = partsOf(thing.url).parts[2] ?? "";
  const change =
    thing.noun === "instance"
      ? instanceImport(archive, project, typed, "")
      : uploadedVolume({ project, pool, name: typed, target: thing.member }, archive, "backup");
  const whole = {
    ...change,
    title: `Restore ${backup} as ${typed}`,
    unplanned: `Creates ${typed} from the backup. ${thing.name} does not change.`,
  };
  return (
    <ReviewDialog title={`Restore backup ${backup}`} verb="Restore" jobs={typed ? [[whole]] : "Enter the name."}>
      <TextField label="Name" of={name} />
    </ReviewDialog>
  );
}
