import { useSignal } from "@preact/signals";
import { useContext } from "preact/hooks";
import type { Config, Disk, Pool, Resources } from "../../api/types";
import { ConfigEditor } from "../../editors/config";
import { keysOf } from "../../editors/keys";
import { about, useLive } from "../../live/query";
import { clustered, mayOnServer, session } from "../../live/session";
import { PlannedConfig } from "../../review/planned_config";
import { size, typedSize } from "../../text/units";
import { bound, CheckField, type Option, SelectField, TextField, type Value } from "../../widgets/fields";
import { SizeField } from "../../widgets/size_field";

interface Driver {
  summary: string;
  /** The Debian packages that the driver needs. */
  packages?: string;
  /** What `source` can be besides a disk, and an example. */
  existing: [noun: string, example: string];
  holdsNoInstances?: boolean;
}

/** In order of preference. `troupe init` has the same texts in storage_drivers.hpp. */
const drivers: Record<string, Driver> = {
  zfs: {
    summary: "Instant snapshots and copies, checksums and compression; uses more memory.",
    packages: "zfsutils-linux and zfs-dkms from contrib",
    existing: ["ZFS pool or dataset", "tank/troupe"],
  },
  btrfs: {
    summary: "Instant snapshots and copies, with the standard kernel; best for containers.",
    packages: "btrfs-progs",
    existing: ["Directory on btrfs", "/srv/pool"],
  },
  dir: {
    summary: "Plain directories on any file system; snapshots and copies are slower.",
    existing: ["Directory", "/srv/pool"],
  },
  lvm: {
    summary: "A logical volume for each instance, with strict size limits; good for VMs.",
    packages: "lvm2 and thin-provisioning-tools",
    existing: ["Volume group", "vg0"],
  },
  ceph: {
    summary: "Volumes in an existing Ceph cluster, so that instances can fail over.",
    packages: "ceph-common",
    existing: ["OSD pool", "troupe"],
  },
  cephfs: {
    summary: "Custom volumes in an existing CephFS, which instances on all cluster members can mount at once.",
    existing: ["File system and directory", "cephfs/troupe"],
    holdsNoInstances: true,
  },
  cephobject: {
    summary: "S3 buckets in an existing radosgw of Ceph.",
    existing: ["S3 endpoint", "https://s3.example.com"],
    holdsNoInstances: true,
  },
};

export type NewPool = Partial<Pick<Pool, "driver" | "config">>;

const supported = () => session.value?.server.environment.storage_supported_drivers.map(({ Name }) => Name) ?? [];

export const defaultPool = (): NewPool => ({
  driver: Object.keys(drivers).find((name) => supported().includes(name)) ?? supported()[0],
  config: {},
});

const endpointKey = "cephobject.radosgw.endpoint";

/** What the user must still enter. An empty `source` or `size` marks a required input. */
export function missingInput({ config }: NewPool): string | undefined {
  if (config?.source === "" || config?.[endpointKey] === "") return "Enter where the pool is stored.";
  return config?.size === "" ? "Enter the size." : undefined;
}

/** For the pools of `troupe init`, which hold instances on this host. */
export function poolOutcome({ driver, config: { source, size } = {} }: NewPool): string {
  if (source) return `The ${driver} pool uses ${source}.`;
  if (driver === "dir" && !size) return "The pool is a directory on the server's own file system.";
  return `The ${driver} pool is a loop file of ${size ?? "a fifth of the free space (5GiB to 30GiB)"} on the server's file system.`;
}

/** `location` is "state", "loop", "device", "existing" or the path of a listed disk. */
const blank = { location: "", size: "", source: "", wipe: false, reuse: false, thin: true, others: {} as Config };
type Inputs = typeof blank;

const firstLocations: Record<string, string> = {
  dir: "state",
  ceph: "existing",
  cephfs: "existing",
  cephobject: "existing",
};
const inputsFor = (driver: string): Inputs => ({ ...blank, location: firstLocations[driver] ?? "loop" });
const isListedDisk = (location: string) => location.startsWith("/");
const keysWithInputs = ["source", "size", "source.wipe", "lvm.vg.force_reuse", "lvm.use_thinpool", endpointKey];

function configOf(driver: string, inputs: Inputs): Config {
  const { location, wipe, reuse, thin, others } = inputs;
  const loopSize = typedSize(inputs.size);
  return {
    ...others,
    // Without a size, a dir pool has no loop file.
    ...(location === "loop" && (loopSize || driver === "dir") && { size: loopSize }),
    ...(["device", "existing"].includes(location) && {
      [driver === "cephobject" ? endpointKey : "source"]: inputs.source.trim(),
    }),
    ...(isListedDisk(location) && { source: location }),
    ...(wipe && { "source.wipe": "true" }),
    ...(reuse && { "lvm.vg.force_reuse": "true" }),
    ...(!thin && { "lvm.use_thinpool": "false" }),
  };
}

const isFree = (disk: Disk) =>
  !disk.partitions?.length && !disk.read_only && !disk.mounted && disk.size > 0 && disk.type !== "cdrom";

/** Empty in a cluster: there the path applies to all members, and each has other disks. */
function useFreeDisks(): Option[] {
  const url = mayOnServer("can_view_resources") && !clustered.value ? "/1.0/resources" : undefined;
  const disks = useLive<Resources>(url, about()).data?.storage?.disks ?? [];
  return disks
    .filter(isFree)
    .toSorted((a, b) => a.id.localeCompare(b.id))
    .map(({ id, model, size: bytes }) => [
      `/dev/${id}`,
      `Disk /dev/${id} (${model ? `${model}, ` : ""}${size(bytes)})`,
    ]);
}

function locationsOf(driver: string, disks: Option[]): Option[] {
  const loop: Option = ["loop", "A new loop file"];
  const existing: Option = ["existing", `${drivers[driver]?.existing[0] ?? "Other source"}…`];
  if (firstLocations[driver] === "existing") return [existing];
  if (driver === "dir") return [["state", "The server's state directory"], loop, existing];
  return [loop, ...disks, ["device", "Disk or partition, by path…"], existing];
}

function DriverField({ label, of, forInstances }: { label: string; of: Value<string>; forInstances: boolean }) {
  const offered = supported().filter((name) => !forInstances || !drivers[name]?.holdsNoInstances);
  const lacking = Object.entries(drivers).filter(([name, { packages }]) => packages && !supported().includes(name));
  const help = (
    <>
      {drivers[of.value]?.summary}
      {lacking.map(([name, { packages }]) => (
        <div key={name}>{`For ${name}, install ${packages}.`}</div>
      ))}
    </>
  );
  return <SelectField label={label} of={of} options={offered} help={help} />;
}

/** The driver and the location of a new pool. `allKeys` adds an editor for its other keys, and the drivers that hold no instances. */
export function PoolFields({ label, of, allKeys }: { label: string; of: Value<NewPool>; allKeys?: boolean }) {
  const driver = of.value.driver ?? "";
  const inputs = useSignal(inputsFor(driver));
  const disks = useFreeDisks();
  const planned = useContext(PlannedConfig);
  const write = (name: string, to: Inputs) => {
    inputs.value = to;
    of.value = { ...of.value, driver: name, config: configOf(name, to) };
  };
  const input = <K extends keyof Inputs>(key: K, resets: Partial<Inputs> = {}) =>
    bound(inputs.value[key], (to) => write(driver, { ...inputs.value, ...resets, [key]: to }));
  // The consent to wipe or share storage applies to one source only.
  const consent = { wipe: false, reuse: false };
  const { location } = inputs.value;
  const [noun, example] = drivers[driver]?.existing ?? ["Source", ""];
  const keys = keysOf(`storage-${driver}`, "pool-conf").filter(({ name }) => !keysWithInputs.includes(name));
  return (
    <>
      <DriverField label={label} forInstances={!allKeys} of={bound(driver, (name) => write(name, inputsFor(name)))} />
      <SelectField
        label="Location"
        of={input("location", { ...consent, source: "" })}
        options={locationsOf(driver, disks)}
        help={clustered.value && "All cluster members use the same location."}
      />
      {location === "loop" && (
        <SizeField
          label="Size"
          of={input("size")}
          placeholder={driver === "dir" ? "e.g. 20GiB" : (planned?.size ?? "A fifth of the free space, 5GiB to 30GiB")}
          help="A loop file can grow later, but not shrink."
        />
      )}
      {location === "device" && (
        <TextField label="Device path" of={input("source", consent)} placeholder="e.g. /dev/sdb" />
      )}
      {location === "existing" && (
        <TextField label={noun} of={input("source", consent)} placeholder={example && `e.g. ${example}`} />
      )}
      {(location === "device" || isListedDisk(location)) && (
        <CheckField
          label={clustered.value ? "Wipe the disk on every member" : "Wipe the disk"}
          of={input("wipe")}
          help="All data on it will be lost. Without this, a disk that holds data is refused."
        />
      )}
      {driver === "lvm" && location === "existing" && (
        <CheckField label="Use the volume group even if it has other logical volumes" of={input("reuse")} />
      )}
      {driver === "lvm" && (
        <CheckField label="Thin provisioning" of={input("thin")} help="Needed for instant snapshots and copies." />
      )}
      {allKeys && <ConfigEditor key={driver} of={input("others")} keys={keys} filled={planned} />}
    </>
  );
}
