// What the REST API shows, as far as the page reads it.

export type Config = Record<string, string>;
export type Devices = Record<string, Config>;

/** Callers who have their rights from groups are told what they may do with each thing. */
export interface Entitled {
  access_entitlements?: string[];
}

export interface Configured extends Entitled {
  name: string;
  description: string;
  config: Config;
  used_by?: string[] | null;
}

export interface Server extends Entitled {
  auth: "trusted" | "untrusted";
  auth_methods: string[];
  auth_user_name: string;
  auth_user_method: string;
  config: Config;
  environment: {
    server_name: string;
    server_clustered: boolean;
    troupe_version: string;
    driver: string;
    driver_version: string;
    kernel_version: string;
    os_name: string;
    os_version: string;
    addresses: string[];
    certificate_fingerprint: string;
    storage_supported_drivers: { Name: string }[];
  };
}

export interface Disk {
  id: string;
  model?: string;
  type: string;
  size: number;
  read_only: boolean;
  mounted: boolean;
  partitions: unknown[] | null;
}

export interface Resources {
  cpu: { total: number; architecture: string };
  memory: { total: number; used: number };
  storage?: { disks: Disk[] | null };
}

export type InstanceType = "container" | "virtual-machine";

export interface Instance extends Configured {
  project: string;
  type: InstanceType;
  architecture: string;
  status: string;
  location: string;
  ephemeral: boolean;
  stateful: boolean;
  profiles: string[];
  devices: Devices;
  expanded_config: Config;
  expanded_devices: Devices;
  created_at: string;
  last_used_at: string;
  start_error?: string;
  conditions?: {
    health: string;
    health_message: string;
    oom_kills: number;
    pending_restart: string[];
    last_exit: { cause: string; status: number; signal: number } | null;
    summary?: string;
    summary_text?: string;
  };
}

export interface Card {
  addresses: { family: string; address: string; netmask: string; scope: string }[];
  counters: { bytes_received: number; bytes_sent: number };
  hwaddr: string;
  state: string;
  type: string;
}

export interface InstanceState {
  status: string;
  processes: number;
  started_at?: string;
  cpu: { usage: number };
  memory: { usage: number; total?: number };
  disk: Record<string, { usage: number }> | null;
  network: Record<string, Card> | null;
}

/** A snapshot or a backup, of an instance or a volume. */
export interface Kept {
  name: string;
  created_at: string;
  expires_at: string;
  stateful?: boolean;
  size?: number;
  description?: string;
  config?: Config;
}

export interface Profile extends Configured {
  devices: Devices;
}

export type Project = Configured;

export interface Network extends Configured {
  type: string;
  managed: boolean;
  status: string;
}

export interface NetworkState {
  ovn?: { chassis: string } | null;
  state?: string;
  mtu?: number;
  counters?: Card["counters"];
}

export interface Peer extends Configured {
  target_project: string;
  target_network: string;
  status: string;
}

/** A forward or a load balancer. */
export interface Listener {
  listen_address: string;
  location?: string;
  config: Config;
  ports: unknown[] | null;
  backends?: unknown[] | null;
}

export interface Lease {
  hostname: string;
  hwaddr: string;
  address: string;
  type: string;
  location: string;
}

export interface Pool extends Configured {
  driver: string;
  status: string;
}

export interface PoolResources {
  space: { used: number; total: number };
}

export interface Volume extends Configured {
  project?: string;
  pool: string;
  type: string;
  content_type: string;
  location: string;
  created_at: string;
}

export interface Image extends Entitled {
  fingerprint: string;
  aliases: { name: string }[];
  properties: Config;
  type: InstanceType;
  architecture: string;
  size: number;
  public: boolean;
  cached: boolean;
  auto_update: boolean;
  profiles: string[];
  expires_at: string;
  uploaded_at: string;
  update_source?: { server: string; alias: string } | null;
}

export interface CatalogEntry {
  aliases: string[];
  fingerprint: string;
  type: InstanceType;
  size: number;
  properties: Config;
}

export interface Step {
  kind: string;
  args: Config;
  state: string;
  after: boolean;
  started_at: string;
  ended_at: string;
  unit?: string;
  done?: number;
  total?: number;
  rate?: number;
  problem?: string;
  undo?: string;
  title?: string; // only the steps of jobs have one
}

export interface Progress {
  unit: string;
  done: number;
  total: number;
  bytes?: number;
  rate?: number;
  seconds_left?: number;
}

export interface Operation {
  id: string;
  class: string;
  description: string;
  status: string;
  status_code: number;
  created_at: string;
  updated_at: string;
  resources: Record<string, string[]> | null;
  metadata: Record<string, unknown> | null;
  may_cancel: boolean;
  requestor?: { username: string };
  err: string;
  progress?: Progress;
  // With recursion only.
  entity?: string;
  running_children?: string[];
  cancel_effect?: "no" | "now" | "after_step" | "will_undo";
  steps?: Step[];
  left_behind?: Step[];
  children?: string[];
}

/** `null`: the field is not set. */
export interface FieldChange {
  path: string[];
  old: unknown;
  new: unknown;
}

export interface Consequence {
  action: string;
  type: string;
  name: string;
  url: string;
  loses_data: boolean;
  to_trash: boolean;
}

export interface TrashEntry {
  id: string;
  type: "instance" | "storage_volume";
  name: string;
  project: string;
  reason: "deleted" | "overwritten";
  created_at: string;
  expires_at: string;
  requestor: string;
  /** -1: not measured yet. */
  size: number;
  snapshots: string[];
}

export interface Plan {
  consequences?: Consequence[];
  digest?: string;
  notes?: string[];
  possible: boolean;
  steps: Step[];
  restrictions: { message: string }[];
  at_restart: string[];
  /** In place of `steps`, for a change of the cloud. */
  outline?: { steps: string[]; notes: string[] };
  /** In place of `steps`, for a revert. */
  resources?: { action: string; type: string; name: string; changes: FieldChange[]; loses_data: boolean }[];
}

export interface Happening {
  action: string;
  source: string;
  context?: Config;
  changes?: FieldChange[];
  requestor?: { username: string; address: string };
}

interface Logged {
  cursor: string;
  timestamp: string;
  location: string;
  project?: string;
}
export type Lifecycle = Logged & { type: "lifecycle" | "security"; metadata: Happening };
export type ServerEvent = Lifecycle | (Logged & { type: "operation"; metadata: Operation });

export interface Warning {
  uuid: string;
  type: string;
  severity: string;
  status: string;
  count: number;
  last_message: string;
  last_seen_at: string;
  entity_url: string;
  location: string;
}

export interface Certificate extends Entitled {
  fingerprint: string;
  name: string;
  type: string;
  restricted: boolean;
  projects: string[];
}

export interface Identity extends Entitled {
  authentication_method: string;
  id: string;
  name: string;
  type: string;
  groups: string[] | null;
  // Of the caller himself only.
  fine_grained?: boolean;
  effective_permissions?: Permission[];
}

export interface Permission {
  entity_type: string;
  url: string;
  entitlement: string;
}

export interface Group extends Entitled {
  name: string;
  description: string;
  permissions: Permission[];
  identities: Record<string, string[]> | null;
}

export interface ProviderGroup extends Entitled {
  name: string;
  groups: string[];
}

export interface Member {
  server_name: string;
  url: string;
  status: string;
  message: string;
  roles: string[];
  groups: string[];
  failure_domain: string;
  architecture: string;
  description: string;
  config: Config;
}

export interface MemberGroup {
  name: string;
  description: string;
  members: string[];
}

export interface Sink {
  name: string;
  type: string;
  description: string;
  config: Config;
  filter: string[];
  types: string[];
}

export interface Subscription {
  name: string;
  owner: string;
  connected: boolean;
  lag: number;
  acknowledged_at: string;
}

export interface KeyHelp {
  type: string;
  shortdesc: string;
  longdesc: string;
  defaultdesc?: string;
}

export interface Metadata {
  configs: Record<string, Record<string, { keys: Record<string, KeyHelp>[] }>>;
  entities: Record<string, { entitlements: { name: string; description: string }[] }>;
}

export interface KindField {
  name: string;
  type: "string" | "bool" | "integer" | "strings" | "map" | "json";
}

/** A row of GET /1.0/metadata/resources. */
export interface ResourceKind {
  type: string;
  title: string;
  url: string;
  parent: string;
  in_project: boolean;
  renamable: boolean;
  administrators_only: boolean;
  tenants_may_change?: boolean;
  name_field: string;
  command: string;
  event: string;
  columns: string[];
  create_fields: KindField[];
  update_fields: KindField[];
  example: Record<string, unknown>;
}

export type Resource = Entitled & Record<string, unknown>;

/** A resource by the names of its ancestors and its own. Without its own name, it is the collection. */
export interface Located {
  kind: ResourceKind;
  names: string[];
  /** Ignored if the kind is not in a project. */
  project?: string;
}
