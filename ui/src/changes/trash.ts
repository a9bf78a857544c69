import type { TrashEntry } from "../api/types";
import { inProject, path } from "../api/urls";
import type { Change } from "./change";
import { busLine, line } from "./commands";

/** Without a name, a deleted resource gets its former one, and overwritten data replaces the present data. */
export function trashRestore({ id, name, project, reason }: TrashEntry, newName: string): Change {
  const body = { name: newName };
  return {
    title: `Restore ${name}`,
    project,
    method: "POST",
    url: inProject(path`/1.0/trash/${id}/restore`, project),
    body,
    outcome:
      reason === "overwritten" && !newName
        ? "The earlier data replaces the present data."
        : `It comes back as ${newName || name}.`,
    commands: [line(project, "troupe", "trash", "restore", id, newName !== "" && newName)],
    bus: busLine(undefined, `trashEntry(${id}).restore`, body),
  };
}

export function trashDeletion({ id, name, project }: TrashEntry): Change {
  return {
    title: `Delete ${name} from the trash`,
    project,
    method: "DELETE",
    url: inProject(path`/1.0/trash/${id}`, project),
    outcome: "It can no longer be restored.",
    commands: [line(project, "troupe", "trash", "empty", id, "--yes")],
    bus: busLine(undefined, `trashEntry(${id}).delete`),
  };
}
