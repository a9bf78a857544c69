import { useSignal } from "@preact/signals";
import { Pencil, Trash2 } from "lucide-preact";
import type { Change, Job } from "../changes/change";
import { deletion, renaming, type Thing } from "../changes/things";
import type { Action } from "../widgets/actions";
import { openDialog } from "../widgets/dialog";
import { TextField } from "../widgets/fields";
import { go } from "../widgets/router";
import { propose, ReviewDialog } from "./review";

interface Naming {
  title: string;
  verb: string;
  label?: string;
  was?: string;
  change: (name: string) => Change | Job;
}

function NameForm({ title, verb, label = "Name", was = "", change }: Naming) {
  const name = useSignal(was);
  const typed = name.value.trim();
  return (
    <ReviewDialog
      title={title}
      verb={verb}
      jobs={typed && typed !== was ? [[change(typed)].flat()] : "Type a new name."}
    >
      <TextField label={label} of={name} />
    </ReviewDialog>
  );
}

/** For a change that needs nothing but a name. */
export const askName = (naming: Naming) => openDialog(<NameForm {...naming} />);

export function renameAction(thing: Thing): Action {
  const naming = { title: `Rename ${thing.noun} ${thing.name}`, verb: "Rename", was: thing.name };
  return { label: "Rename", icon: Pencil, run: () => askName({ ...naming, change: (name) => renaming(thing, name) }) };
}

export function removal(job: Job, then?: string, label = "Delete"): Action {
  const onDone = (watched: boolean) => watched && then && go(then);
  return { label, icon: Trash2, danger: true, run: () => propose(label, [job], { danger: true, onDone }) };
}

/** `then`: where to go afterwards, from the thing's own page. */
export const deleteAction = (thing: Thing, then?: string) => removal([deletion(thing)], then);
