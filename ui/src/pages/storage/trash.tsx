import { useSignal } from "@preact/signals";
import { Trash2, Undo2 } from "lucide-preact";
import type { TrashEntry } from "../../api/types";
import { inProject } from "../../api/urls";
import { trashDeletion, trashRestore } from "../../changes/trash";
import { about, useLive } from "../../live/query";
import { mayInProject } from "../../live/session";
import { propose, ReviewDialog } from "../../review/review";
import { size } from "../../text/units";
import type { Offered } from "../../widgets/actions";
import { Empty, Loaded, When } from "../../widgets/basics";
import { openDialog } from "../../widgets/dialog";
import { TextField } from "../../widgets/fields";
import { Page } from "../../widgets/page";
import { project } from "../../widgets/router";
import { type Column, Table } from "../../widgets/table";

function RestoreDialog({ entry }: { entry: TrashEntry }) {
  const name = useSignal("");
  return (
    <ReviewDialog title={`Restore ${entry.name}`} verb="Restore" jobs={[[trashRestore(entry, name.value.trim())]]}>
      <TextField label="New name" of={name} placeholder={entry.name} />
    </ReviewDialog>
  );
}

const may = (verb: string, entry: TrashEntry) => mayInProject(`can_${verb}_${entry.type}s`, entry.project);

function restoreAction(entry: TrashEntry): Offered {
  return (
    may("create", entry) && { label: "Restore", icon: Undo2, run: () => openDialog(<RestoreDialog entry={entry} />) }
  );
}

function deleteAction(label: string, entries: TrashEntry[]): Offered {
  const jobs = entries.filter((one) => may("delete", one)).map((one) => [trashDeletion(one)]);
  return jobs.length > 0 && { label, icon: Trash2, danger: true, run: () => propose("Delete", jobs, { danger: true }) };
}

const columns: Column<TrashEntry>[] = [
  { title: "Name", value: (one) => one.name, look: "wide" },
  { title: "Type", value: (one) => (one.type === "instance" ? "instance" : "volume"), minor: true },
  { title: "Reason", value: (one) => one.reason, minor: true },
  { title: "Size", value: (one) => one.size, cell: (one) => (one.size < 0 ? "" : size(one.size)), look: "number" },
  { title: "Snapshots", value: (one) => one.snapshots.length, look: "number", minor: true },
  { title: "By", value: (one) => one.requestor, minor: true },
  {
    title: "Since",
    value: (one) => Date.parse(one.created_at),
    cell: (one) => <When time={one.created_at} />,
    minor: true,
  },
  { title: "Expires", value: (one) => Date.parse(one.expires_at), cell: (one) => <When time={one.expires_at} /> },
];

export function TrashPage() {
  const entries = useLive<TrashEntry[]>(inProject("/1.0/trash?recursion=1", project.value), about("trash-entry"));
  return (
    <Page title="Trash" actions={[deleteAction("Empty the trash", entries.data ?? [])]}>
      <Loaded from={entries}>
        {(rows) => (
          <Table
            label="Trash"
            rows={rows}
            columns={columns}
            keyOf={({ id }) => id}
            nameOf={({ name }) => name}
            firstOrder="-Since"
            actions={(one) => [restoreAction(one), deleteAction("Delete", [one])]}
            empty={
              <Empty title="The trash is empty">
                Instances and volumes that a prune or a revert deletes can be restored here. The project key trash.mode
                extends this to all deletions.
              </Empty>
            }
          />
        )}
      </Loaded>
    </Page>
  );
}
