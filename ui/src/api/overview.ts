// The structs of messages/overview.capnp and messages/job.capnp that the page uses.

export type InstanceCounts = Record<"total" | "running" | "stopped" | "frozen" | "other", number>;

/** `reserved` is the sum of the instances' limits. A `total` of 0 is unknown. */
export type Capacity = Record<"used" | "reserved" | "total", number>;

export interface PoolSummary {
  name: string;
  driver: string;
  space: Capacity;
}

export interface MemberSummary {
  name: string;
  status: string;
  instances: InstanceCounts;
  /** In thousandths of a CPU. */
  cpu: Capacity;
  memory: Capacity;
  pools: PoolSummary[];
}

export interface ProjectSummary {
  name: string;
  instances: InstanceCounts;
  limits: { name: string; limit: number; usage: number }[];
}

export interface Issue {
  type: string;
  severity: string;
  message: string;
  url: string;
}

export interface ServerOverview {
  instances: InstanceCounts;
  members: MemberSummary[];
  pools: PoolSummary[];
  projects: ProjectSummary[];
  attention: Issue[];
  more_issues: number;
}

export type UsageRange = "hour" | "day" | "week" | "year";
export type UsageMetric =
  "cpu" | "memory" | "network_received" | "network_sent" | "disk_read" | "disk_written" | "space";

/** Times are seconds since 1970. */
export interface UsageHistory {
  step: number;
  from: number;
  to: number;
  points: ({ time: number } & Partial<Record<UsageMetric, number>>)[];
}

export interface BackupStatus {
  project: string;
  name: string;
  snapshots: number;
  last_snapshot_at: string;
  backups: number;
  backups_size: number;
  last_backup_at: string;
  jobs: string[];
  last_job_at: string;
  type: string;
  pool: string;
  id: string;
  state: string;
  replicas: string[];
  last_replica_at: string;
  last_test_at: string;
  uncovered: string[];
}

export interface JobResult {
  ended_at: string;
  succeeded_at: string;
  error: string;
}
export interface JobState {
  location: string;
  run: JobResult;
  verify: JobResult;
  prune: JobResult;
  drill: JobResult;
  next_run_at: string;
  overdue: boolean;
}

export interface StoredBackup {
  id: string;
  created_at: string;
  type: string;
  project: string;
  name: string;
  pool: string;
  job: string;
  resource_id: string;
  server: string;
  own: boolean;
  set: string;
  pinned: boolean;
  size: number;
}

export interface StoredFile {
  name: string;
  type: string;
  size: number;
  modified_at: string;
}
