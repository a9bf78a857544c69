import { useSignal } from "@preact/signals";
import { Download, FolderOpen, History, Pin } from "lucide-preact";
import type { StoredBackup, StoredFile } from "../../api/overview";
import { withQuery } from "../../api/urls";
import { storedBackupPin, storedBackupRestore, storedUrl } from "../../changes/jobs";
import type { Thing } from "../../changes/things";
import { about, useLive } from "../../live/query";
import { propose, ReviewDialog } from "../../review/review";
import { size } from "../../text/units";
import type { Offered } from "../../widgets/actions";
import { Empty, Loaded, When } from "../../widgets/basics";
import { Dialog, openDialog } from "../../widgets/dialog";
import { download } from "../../widgets/download";
import { CheckField, SelectField, TextField } from "../../widgets/fields";
import { type Column, Table } from "../../widgets/table";

// What can be done with a backup in a job's repository.

interface Props {
  job: string;
  backup: StoredBackup;
  /** The instance or volume that it is of, if that still exists. */
  present?: Thing;
}

export const sizeColumn: Column<{ size?: number }> = {
  title: "Size",
  value: (one) => one.size ?? 0,
  cell: (one) => ((one.size ?? 0) > 0 ? size(one.size ?? 0) : ""),
  look: "number",
  minor: true,
};

function RestoreForm({ job, backup, present }: Props) {
  const [name, pool] = [useSignal(`${present?.name ?? backup.name}-restored`), useSignal("")];
  const isInstance = backup.type !== "custom";
  const hasVolumes = isInstance && backup.set !== "";
  const [inPlace, volumes, expanded] = [useSignal(false), useSignal(hasVolumes), useSignal(false)];
  const pools = useLive<{ name: string }[]>("/1.0/storage-pools?recursion=1", about("storage-pool")).data ?? [];
  const place = inPlace.value ? { in_place: true } : { name: name.value.trim(), pool: pool.value };
  const change = storedBackupRestore(
    job,
    backup,
    { ...place, with_volumes: volumes.value, expanded: expanded.value },
    present,
  );
  return (
    <ReviewDialog
      title={change.title}
      verb="Restore"
      danger={inPlace.value}
      jobs={place.name === "" ? "Enter the name." : [[change]]}
    >
      {present && (
        <CheckField label={`Replace ${present.name}`} of={inPlace} help="It must not be running or in use." />
      )}
      {!inPlace.value && <TextField label="Name" of={name} />}
      {!inPlace.value && (
        <SelectField label="Pool" of={pool} options={[["", "Its own"], ...pools.map((one) => one.name)]} />
      )}
      {hasVolumes && (
        <CheckField
          label="With its volumes, from the same instant"
          of={volumes}
          help="Otherwise a copy gets the present ones read-only."
        />
      )}
      {isInstance && <CheckField label="With the settings that its profiles had then" of={expanded} />}
    </ReviewDialog>
  );
}

function FileBrowser({ job, backup }: Props) {
  const [directory, typed] = [useSignal("/"), useSignal("/")];
  const open = (path: string) => {
    directory.value = typed.value = path;
  };
  const pathOf = (file: StoredFile) => `${directory.value.replace(/\/$/, "")}/${file.name}`;
  const urlOf = (part: string, path: string) => withQuery(`${storedUrl(job, backup)}/${part}`, { path });
  const columns: Column<StoredFile>[] = [
    {
      title: "Name",
      value: ({ name }) => name,
      cell: (file) =>
        file.type === "dir" ? (
          <button type="button" onClick={() => open(pathOf(file))}>
            {file.name}/
          </button>
        ) : (
          file.name
        ),
    },
    sizeColumn,
    { title: "Modified", cell: (file) => <When time={file.modified_at} />, minor: true },
  ];
  const actions = (file: StoredFile) => [
    ["file", "dir"].includes(file.type) && {
      label: "Download",
      icon: Download,
      run: () => download(urlOf("files", pathOf(file)), file.type === "dir" ? `${file.name}.tar` : file.name),
    },
  ];
  return (
    <Dialog title={`Files of ${backup.name}`} kind="wide">
      <div class="stack">
        <TextField label="Directory" of={typed} onEnter={() => open(typed.value)} />
        <Loaded from={useLive<StoredFile[]>(urlOf("entries", directory.value), about())}>
          {(rows) => (
            <Table
              label="Files"
              rows={rows}
              columns={columns}
              keyOf={({ name }) => name}
              actions={actions}
              empty={<Empty title="The directory is empty" />}
            />
          )}
        </Loaded>
      </div>
    </Dialog>
  );
}

export function storedActions(props: Props): Offered[] {
  const { job, backup } = props;
  const pin = backup.pinned ? "Unpin" : "Pin";
  if (backup.type === "unreadable") return [];
  return [
    backup.type !== "server" && { label: "Restore", icon: History, run: () => openDialog(<RestoreForm {...props} />) },
    { label: "Browse files", icon: FolderOpen, run: () => openDialog(<FileBrowser {...props} />) },
    { label: pin, icon: Pin, run: () => propose(pin, [[storedBackupPin(job, backup, !backup.pinned)]]) },
  ];
}
