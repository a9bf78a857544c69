import type { StoredBackup } from "../api/overview";
import { path } from "../api/urls";
import type { Change } from "./change";
import { queryLine } from "./commands";

function jobRequest(title: string, url: string, body: object, unplanned: string): Change {
  const request = { method: "POST", url, body };
  return { ...request, title, unplanned, commands: [queryLine(request)] };
}

/** `url`: of a backup job or a replication job. */
export function jobAction(url: string, name: string, action: "run" | "verify"): Change {
  const effect =
    action === "run"
      ? "Copies what the job selects now, whatever its schedule says."
      : "Checks that the repository can be read.";
  return jobRequest(`${action === "run" ? "Run" : "Verify"} ${name}`, `${url}/state`, { action }, effect);
}

export function storedBackupRestore(job: string, backup: StoredBackup, name: string): Change {
  const url = path`/1.0/backup-jobs/${job}/backups/${backup.id}/restore`;
  return jobRequest(
    `Restore ${backup.name}`,
    url,
    { name },
    `Creates ${name} in project ${backup.project}. Nothing that exists is overwritten.`,
  );
}
