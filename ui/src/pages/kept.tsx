import { useSignal } from "@preact/signals";
import { Archive, Camera, Download, History, Pencil, Trash2 } from "lucide-preact";
import type { Kept } from "../api/types";
import { backingUp, type KeptKind, keptDeletion, keptRenaming, omittedData, snapshotting } from "../changes/kept";
import { type Thing, urlOf } from "../changes/things";
import { about, useLive } from "../live/query";
import { propose, ReviewDialog } from "../review/review";
import { askName } from "../review/usual_actions";
import { type Action, Actions, type Offered } from "../widgets/actions";
import { Empty, Loaded, When } from "../widgets/basics";
import { openDialog } from "../widgets/dialog";
import { download } from "../widgets/download";
import { CheckField, SelectField, TextField } from "../widgets/fields";
import { type Column, Table } from "../widgets/table";
import { archiveOf, BackupRestoreForm, noteKey, SnapshotRestoreForm } from "./backups/restore_forms";
import { sizeColumn } from "./backups/stored";

// The snapshots and backups of an instance or a custom volume.

const lifetimes: [days: string, label: string][] = [
  ["1", "A day"],
  ["7", "A week"],
  ["30", "30 days"],
  ["365", "A year"],
];

function KeepForm({ thing, kind, withMemory }: { thing: Thing; kind: KeptKind; withMemory?: boolean }) {
  const [name, days, flag, opened] = [useSignal(""), useSignal(""), useSignal(false), useSignal(Date.now())];
  const expires = days.value ? new Date(opened.value + Number(days.value) * 86_400_000).toISOString() : undefined;
  const note = useSignal("");
  const change =
    kind === "snapshots"
      ? snapshotting(thing, name.value.trim(), flag.value, expires, note.value.trim())
      : backingUp(thing, name.value.trim(), flag.value, expires);
  return (
    <ReviewDialog title={change.title} verb={kind === "snapshots" ? "Take snapshot" : "Back up"} jobs={[[change]]}>
      <TextField label="Name" of={name} help="The server chooses one if this is empty." />
      <SelectField
        label="Keep for"
        of={days}
        options={[["", kind === "snapshots" ? "Default (snapshots.expiry)" : "Forever"], ...lifetimes]}
      />
      {kind === "snapshots" && <TextField label="Note" of={note} placeholder="Before the upgrade" />}
      {kind === "backups" && <CheckField label="Exclude snapshots" of={flag} />}
      {withMemory && (
        <CheckField label="Include the VM's memory (stateful)" of={flag} help="Needs migration.stateful=true." />
      )}
    </ReviewDialog>
  );
}

export function snapshotAction(thing: Thing, withMemory = false): Action {
  return {
    label: "Take snapshot",
    icon: Camera,
    run: () => openDialog(<KeepForm thing={thing} kind="snapshots" withMemory={withMemory} />),
  };
}

export const backupAction = (thing: Thing): Action => ({
  label: "Back up",
  icon: Archive,
  run: () => openDialog(<KeepForm thing={thing} kind="backups" />),
});

function saveArchive(thing: Thing, backup: string): void {
  const { url, name } = archiveOf(thing, backup);
  download(url, name);
}

/** A backup that is downloaded at once, and that the server keeps for a day. */
export function exportAction(thing: Thing): Action {
  const run = () => {
    const name = `export-${new Date().toISOString().replace(/\D/g, "").slice(0, 14)}`;
    const backup = backingUp(thing, name, false, new Date(Date.now() + 86_400_000).toISOString());
    const outcome = `Packs ${thing.name} and its snapshots into one file, and downloads it. The server deletes its copy after a day.${omittedData(thing)}`;
    propose("Export", [[{ ...backup, title: `Export ${thing.name}`, outcome }]], {
      onDone: () => saveArchive(thing, name),
    });
  };
  return { label: "Export", icon: Download, run };
}

export const shortName = ({ name }: Kept) => name.slice(name.lastIndexOf("/") + 1);

const columns: Column<Kept>[] = [
  {
    title: "Name",
    value: shortName,
    cell: (one) => (
      <>
        {shortName(one)} {one.stateful && <span class="faint">with memory</span>}
      </>
    ),
  },
  { title: "Note", value: (one) => one.config?.[noteKey] ?? one.description ?? "", minor: true, look: "wide" },
  sizeColumn,
  { title: "Created", value: (one) => Date.parse(one.created_at), cell: (one) => <When time={one.created_at} /> },
  {
    title: "Expires",
    value: (one) => Date.parse(one.expires_at),
    cell: (one) => <When time={one.expires_at} never="never" />,
    minor: true,
  },
];

interface Props {
  thing: Thing;
  kind: KeptKind;
  mayManage: boolean;
  mayRestore?: boolean;
  withMemory?: boolean;
  more?: (name: string) => Offered[];
}

export function useKept(thing: Thing, kind: KeptKind) {
  const beginning = `${thing.noun === "volume" ? "storage-volume" : "instance"}-${kind.slice(0, -1)}`;
  return useLive<Kept[]>(urlOf(thing, `/${kind}?recursion=1`), about(beginning));
}

const remove = (thing: Thing, kind: KeptKind, names: string[], label: string): Action => ({
  label,
  icon: Trash2,
  danger: true,
  run: () =>
    propose(
      "Delete",
      names.map((name) => [keptDeletion(thing, kind, name)]),
      { danger: true },
    ),
});

export function keptActions({ thing, kind, mayManage, mayRestore, more }: Props, one: Kept): Offered[] {
  const name = shortName(one);
  const naming = {
    title: `Rename ${name}`,
    verb: "Rename",
    was: name,
    change: (to: string) => keptRenaming(thing, kind, name, to),
  };
  return [
    mayRestore && {
      label: "Restore",
      icon: History,
      run: () => openDialog(<SnapshotRestoreForm thing={thing} name={name} snapshot={one} />),
    },
    kind === "backups" &&
      mayManage && {
        label: "Restore",
        icon: History,
        run: () => openDialog(<BackupRestoreForm thing={thing} backup={name} />),
      },
    kind === "backups" && {
      label: "Download",
      icon: Download,
      run: () => saveArchive(thing, name),
    },
    ...(more?.(name) ?? []),
    mayManage && { label: "Rename", icon: Pencil, run: () => askName(naming) },
    mayManage && remove(thing, kind, [name], "Delete"),
  ];
}

export function SnapshotList(props: Omit<Props, "kind">) {
  const { thing, mayManage, withMemory } = props;
  const kind = "snapshots";
  const list = useKept(thing, kind);
  const selected = useSignal<ReadonlySet<string>>(new Set());
  const chosen = (list.data ?? []).map(shortName).filter((name) => selected.value.has(name));
  const make = { ...snapshotAction(thing, withMemory), primary: true };
  return (
    <>
      {mayManage && (
        <Actions of={[make, chosen.length > 0 && remove(thing, kind, chosen, `Delete ${chosen.length}`)]} />
      )}
      <Loaded from={list}>
        {(rows) => (
          <Table
            label={kind}
            rows={rows}
            columns={columns}
            keyOf={shortName}
            firstOrder="-Created"
            selected={mayManage ? selected : undefined}
            actions={(one) => keptActions({ ...props, kind }, one)}
            empty={<Empty title={`No ${kind} yet`} />}
          />
        )}
      </Loaded>
    </>
  );
}
