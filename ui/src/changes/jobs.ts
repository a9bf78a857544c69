import type { StoredBackup } from "../api/overview";
import { path, withQuery } from "../api/urls";
import type { Change } from "./change";
import { queryLine } from "./commands";
import type { Thing } from "./things";

export function jobRequest(title: string, url: string, body: object, unplanned: string, method = "POST"): Change {
  const request = { method, url, body };
  return { ...request, title, unplanned, commands: [queryLine(request)] };
}

const jobActions = {
  run: ["Run", "Copies what the job selects now, whatever its schedule says."],
  verify: ["Verify", "Checks that the repository can be read."],
  drill: ["Run a drill of", "Starts copies on an isolated network, and deletes them again."],
} as const;
export type JobVerb = keyof typeof jobActions;

/** `url`: of a backup job or a replication job. */
export function jobAction(url: string, name: string, action: JobVerb): Change {
  const [title, effect] = jobActions[action];
  return jobRequest(`${title} ${name}`, `${url}/state`, { action }, effect);
}

export const storedUrl = (job: string, backup: StoredBackup) => path`/1.0/backup-jobs/${job}/backups/${backup.id}`;

export interface RestoreOptions {
  name?: string;
  pool?: string;
  in_place?: boolean;
  with_volumes?: boolean;
  expanded?: boolean;
}

/** `present`: what is replaced by a restore in place. */
export function storedBackupRestore(
  job: string,
  backup: StoredBackup,
  options: RestoreOptions,
  present?: Thing,
): Change {
  const effect = options.in_place
    ? `Replaces the data of ${present?.name}${options.with_volumes ? " and its volumes" : ""}. The present data goes to the trash.`
    : `Creates ${options.name} in project ${backup.project}. Nothing that exists is overwritten.`;
  const url = withQuery(`${storedUrl(job, backup)}/restore`, { target: present?.member });
  return jobRequest(`Restore ${backup.name}`, url, options, effect);
}

export function storedBackupPin(job: string, backup: StoredBackup, pinned: boolean): Change {
  const effect = pinned ? "The retention no longer deletes it." : "The next run deletes it if it has expired.";
  return jobRequest(`${pinned ? "Pin" : "Unpin"} the backup`, storedUrl(job, backup), { pinned }, effect, "PUT");
}
