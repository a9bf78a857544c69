// The structs of messages/cloud.capnp that the page uses.

export interface HostDisk {
  path: string;
  aliases: string[];
  size: number;
  contents: string;
  problem: string;
  properties: Record<string, string>;
}

export interface Inventory {
  name: string;
  components: { name: string; problem: string }[];
  disks: HostDisk[];
  interfaces: { name: string; kind: string; carrier: boolean; addresses: string[]; problem: string }[];
}

export interface DiskChoice {
  path: string;
  wipe?: boolean;
  encrypt?: boolean;
}

export interface ServerSetup {
  name: string;
  address?: string;
  uplink?: string;
  local_disk?: DiskChoice;
  ceph_disks?: DiskChoice[];
}

export interface CloudNetwork {
  type: string;
  vlan?: string;
  ipv4_gateway?: string;
  ipv4_range?: string;
  ipv6_gateway?: string;
  dns_servers?: string;
}

export interface CloudSetup {
  servers: ServerSetup[];
  ceph?: { cephfs: boolean };
  network?: CloudNetwork;
  skip_gateway_test?: boolean;
}

export interface CloudRequest {
  action: string;
  setup?: CloudSetup;
  member?: string;
  disks?: DiskChoice[];
  force?: boolean;
  skip_install?: boolean;
  keep_disks?: boolean;
}

export interface CloudDisk {
  path: string;
  osd: number;
  state: string;
  serial: string;
  problem: string;
  device_class: string;
  encrypted: boolean;
  size: number;
  used: number;
  smart: string;
  wear: number;
}

export interface CloudMember {
  name: string;
  address: string;
  status: string;
  services: string[];
  service_problems: Record<string, string>;
  disks: CloudDisk[];
}

export interface Cloud {
  state: "none" | "creating" | "ready" | "stopped" | "undoing";
  setup: CloudSetup;
  operation: string;
  ceph_health: string;
  ceph_bytes: number;
  ceph_used: number;
  recovery?: { copies: number; pending: number; bytes_per_second: number };
  members: CloudMember[];
  problems: string[];
}
