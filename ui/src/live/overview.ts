import { useEffect } from "preact/hooks";
import type { BackupStatus, ServerOverview } from "../api/overview";
import { withQuery } from "../api/urls";
import { now } from "./clock";
import { allProjects } from "./instances";
import { about, type Query, useLive } from "./query";

/** Measurements have no events. They are read again once a minute, while the page is in sight. */
export function useMeasured<T>(query: Query<T>): Query<T> {
  const minute = Math.floor(now.value / 60_000);
  useEffect(() => {
    if (query.data !== undefined && !document.hidden) query.renew();
  }, [minute]);
  return query;
}

const changesOverview = about(
  "instance",
  "cluster",
  "storage-pool",
  "project",
  "profile",
  "warning",
  "backup-job",
  "replication-job",
);

export const useOverview = () => useMeasured(useLive<ServerOverview>("/1.0/overview", changesOverview));

export const scopeQuery = (project: string) => (project === allProjects ? { "all-projects": true } : { project });

/** Without a project nothing is read. */
export const useBackupStatus = (project: string | undefined, volumes = false) =>
  useLive<BackupStatus[]>(
    project && withQuery("/1.0/backup-status", { ...scopeQuery(project), volumes }),
    about(
      "instance-snapshot",
      "instance-backup",
      "instance-created",
      "instance-deleted",
      "instance-renamed",
      "storage-volume",
      "backup-job",
      "replication-job",
    ),
  );
