import { useSignal } from "@preact/signals";
import type { DiskChoice, HostDisk, Inventory, ServerSetup } from "../../api/cloud";
import { withQuery } from "../../api/urls";
import { useLive } from "../../live/query";
import { clustered } from "../../live/session";
import { size } from "../../text/units";
import { Loaded, Notice } from "../../widgets/basics";
import { bound, CheckField, ManyField, type Option, SelectField, TextField, type Value } from "../../widgets/fields";

function diskLabel({ path, size: bytes, contents, properties }: HostDisk): string {
  return [path, size(bytes), properties.model, contents && `holds data (${contents})`].filter(Boolean).join(", ");
}

function interfaceOption({ name, kind, addresses, carrier }: Inventory["interfaces"][number]): Option {
  return [name, [name, kind, ...addresses, !carrier && "no carrier"].filter(Boolean).join(", ")];
}

function Unusable({ has }: { has: Inventory }) {
  const reasons = [
    ...has.components
      .filter(({ name }) => name === "ceph" || name === "ovn")
      .map(({ name, problem }) => problem && `${name}: ${problem}`),
    ...has.disks.map(({ path, problem }) => problem && `${path} ${problem}`),
    ...has.interfaces.map(({ name, problem }) => problem && `${name} ${problem}`),
  ].filter(Boolean);
  return reasons.length > 0 ? <Notice>Not usable: {reasons.join("; ")}</Notice> : null;
}

interface Wanted {
  local?: boolean;
  ceph?: boolean;
  uplink?: boolean;
}

function Choices({ has, of, wanted }: { has: Inventory; of: Value<ServerSetup>; wanted: Wanted }) {
  const server = of.value;
  const set = (part: Partial<ServerSetup>) => {
    of.value = { ...server, ...part };
  };
  const usable = has.disks.filter(({ problem }) => !problem);
  const options = usable.map((disk): Option => [disk.path, diskLabel(disk)]);
  const ceph = server.ceph_disks ?? [];
  const chosen = [...ceph, ...(server.local_disk ? [server.local_disk] : [])];
  const choice = (path: string): DiskChoice => chosen.find((disk) => disk.path === path) ?? { path };
  const wiping = ({ path, wipe = false }: DiskChoice) =>
    bound(wipe, (on) => {
      const marked = (disk: DiskChoice) => (disk.path === path ? { ...disk, wipe: on } : disk);
      set({ ceph_disks: ceph.map(marked), local_disk: server.local_disk && marked(server.local_disk) });
    });
  const encrypt = ceph.some((disk) => disk.encrypt);
  const encrypting = bound(encrypt, (on) => set({ ceph_disks: ceph.map((disk) => ({ ...disk, encrypt: on })) }));
  const interfaces = has.interfaces.filter(({ problem }) => !problem).map(interfaceOption);
  return (
    <>
      <Unusable has={has} />
      {wanted.local && (
        <SelectField
          label={`Local disk of ${server.name}`}
          options={[["", "None"], ...options]}
          of={bound(server.local_disk?.path ?? "", (path) => set({ local_disk: path ? choice(path) : undefined }))}
        />
      )}
      {wanted.ceph && (
        <ManyField
          label={`Ceph disks of ${server.name}`}
          options={options}
          of={bound(
            ceph.map(({ path }) => path),
            (paths) => set({ ceph_disks: paths.map((path) => ({ ...choice(path), encrypt })) }),
          )}
        />
      )}
      {ceph.length > 0 && <CheckField label={`Encrypt the chosen disks of ${server.name}`} of={encrypting} />}
      {chosen
        .filter(({ path }) => usable.some((disk) => disk.path === path && disk.contents))
        .map((disk) => (
          <CheckField key={disk.path} label={`Wipe ${disk.path} of ${server.name}`} of={wiping(disk)} />
        ))}
      {wanted.uplink && (
        <SelectField
          label={`Interface of ${server.name}`}
          options={[["", "None"], ...interfaces]}
          of={bound(server.uplink ?? "", (uplink) => set({ uplink }))}
        />
      )}
    </>
  );
}

/** The disks and the interface of one server, to be chosen from what it has. */
export function ServerFields({ of, wanted }: { of: Value<ServerSetup>; wanted: Wanted }) {
  const { name } = of.value;
  const [typed, named] = [useSignal(""), useSignal("")];
  const url = withQuery("/1.0/cloud/inventory", {
    target: clustered.value ? name : undefined,
    disks: named.value || undefined,
  });
  const list = () => {
    named.value = typed.value
      .trim()
      .split(/[\s,]+/)
      .join(",");
  };
  return (
    <fieldset class="field">
      <legend>{name}</legend>
      <Loaded from={useLive<Inventory>(url, () => false)}>
        {(has) => <Choices has={has} of={of} wanted={wanted} />}
      </Loaded>
      <TextField
        label={`Other block devices of ${name}`}
        help="Partitions and logical volumes. Press Enter to list them."
        of={typed}
        onEnter={list}
      />
    </fieldset>
  );
}
