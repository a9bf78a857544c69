import { useSignal } from "@preact/signals";
import type { Instance } from "../../api/types";
import { withoutEmpty } from "../../changes/differences";
import { emptyVolume } from "../../changes/storage";
import { freeName } from "../../editors/devices";
import { useNetworks, usePools, useVolumes } from "../../live/lists";
import { clustered } from "../../live/session";
import { tagsOf } from "../../text/filter";
import { bytesOf } from "../../text/units";
import type { Action } from "../../widgets/actions";
import { openDialog } from "../../widgets/dialog";
import { firstUnlessChosen, Segments, SelectField, TextField } from "../../widgets/fields";
import { SizeField } from "../../widgets/size_field";
import { VolumeSizeField } from "../storage/volume_size";
import { EditDialog } from "./edit_dialog";
import { addressesOf, isMachine, rootDisk, stateOf } from "./facts";

type Form = (props: { of: Instance }) => preact.VNode;

const LimitsForm: Form = ({ of }) => {
  const [cpu, memory] = [useSignal(of.config["limits.cpu"] ?? ""), useSignal(of.config["limits.memory"] ?? "")];
  const usual = (key: string, ofVm: string) =>
    (!of.config[key] && of.expanded_config[key]) || (isMachine(of) ? ofVm : "no limit");
  return (
    <EditDialog
      of={of}
      title={`CPUs and memory of ${of.name}`}
      edit={() => ({ config: { "limits.cpu": cpu.value.trim(), "limits.memory": memory.value } })}
    >
      <TextField label="CPUs" of={cpu} placeholder={usual("limits.cpu", "1")} />
      <SizeField label="Memory" of={memory} placeholder={usual("limits.memory", "1GiB")} />
    </EditDialog>
  );
};

const DiskSizeForm: Form = ({ of }) => {
  const size = useSignal("");
  const was = rootDisk(of.expanded_devices)?.[1].size;
  const edit = (now: Instance) => {
    const [name, root] = rootDisk(now.expanded_devices) ?? [];
    if (!name || !size.value) return name ? "Enter the new size." : "The instance has no root disk.";
    const shrinks = (bytesOf(size.value) ?? 0) < (bytesOf(root?.size) ?? 0);
    const inGuest = isMachine(now) ? " Images with cloud-init grow their partition at the next boot." : "";
    return {
      devices: { [name]: { ...root, size: size.value } },
      outcome: shrinks
        ? "The root disk shrinks, if its pool and its data allow that."
        : `The root disk gets ${size.value}.${inGuest}`,
    };
  };
  return (
    <EditDialog of={of} title={`Root disk of ${of.name}`} edit={edit}>
      <SizeField label="New size" of={size} placeholder={was} help={was && `It has ${was} now.`} />
    </EditDialog>
  );
};

const AddDiskForm: Form = ({ of }) => {
  const pools = (usePools(of.project).data ?? []).map(({ name }) => name);
  const volumes = (useVolumes(of.project).data ?? []).filter(
    ({ content_type }) => content_type === "filesystem" || (isMachine(of) && content_type === "block"),
  );
  const [way, size, path] = [useSignal<"new" | "existing">("new"), useSignal(""), useSignal("/mnt/data")];
  const pool = firstUnlessChosen(useSignal(rootDisk(of.expanded_devices)?.[1].pool ?? ""), pools);
  const existing = firstUnlessChosen(
    useSignal(""),
    volumes.map((one) => `${one.pool}/${one.name}`),
  );
  const chosen =
    way.value === "existing" ? volumes.find((one) => `${one.pool}/${one.name}` === existing.value) : undefined;
  const content = chosen?.content_type ?? (isMachine(of) ? "block" : "filesystem");
  const edit = (now: Instance) => {
    if (way.value === "existing" && !chosen) return "There is no volume to attach.";
    const source =
      chosen?.name ?? freeName(`${now.name}-disk`, Object.fromEntries(volumes.map(({ name }) => [name, {}])));
    const at = content === "filesystem" ? path.value.trim() : "";
    const wish = {
      project: now.project,
      pool: chosen?.pool ?? pool.value,
      name: source,
      target: clustered.value ? now.location : undefined,
    };
    return {
      before: chosen ? undefined : emptyVolume(wish, content, withoutEmpty({ size: size.value })),
      devices: {
        [freeName("disk", now.expanded_devices)]: withoutEmpty({ type: "disk", pool: wish.pool, source, path: at }),
      },
      outcome: `Volume ${source} appears ${at ? `at ${at}` : "as an unformatted disk"}. It stays when ${now.name} is deleted.`,
    };
  };
  return (
    <EditDialog of={of} title={`Add a disk to ${of.name}`} edit={edit}>
      <Segments
        label="Volume"
        of={way}
        options={[
          ["new", "New volume"],
          ["existing", "Existing volume"],
        ]}
      />
      {way.value === "new" ? (
        <div class="row">
          <VolumeSizeField of={size} pool={pool.value} content={content} />
          <SelectField label="Pool" of={pool} options={pools} />
        </div>
      ) : (
        <SelectField label="Volume to attach" of={existing} options={volumes.map((one) => `${one.pool}/${one.name}`)} />
      )}
      {content === "filesystem" && <TextField label="Path in the instance" of={path} />}
    </EditDialog>
  );
};

const PortForm: Form = ({ of }) => {
  const [outer, inner, protocol, host] = [
    useSignal(""),
    useSignal(""),
    useSignal<"tcp" | "udp">("tcp"),
    useSignal("0.0.0.0"),
  ];
  const edit = (now: Instance) => {
    const [from, to] = [outer.value.trim(), inner.value.trim() || outer.value.trim()];
    if (!from) return "Enter the port of the host.";
    const at = host.value.trim().replace(/^[^[].*:.*/, "[$&]");
    // Many OCI images trust connections from loopback without a password.
    const inside = now.config["volatile.container.oci"] === "true" ? "0.0.0.0" : "127.0.0.1";
    const proxy = {
      type: "proxy",
      listen: `${protocol.value}:${at}:${from}`,
      connect: `${protocol.value}:${inside}:${to}`,
    };
    const name = freeName("port", now.expanded_devices);
    const outcome = `Whoever reaches ${at === "0.0.0.0" ? "the host" : at} at port ${from} reaches ${now.name} at port ${to}.`;
    if (!isMachine(now)) return { devices: { [name]: proxy }, outcome };
    // A VM's port is forwarded by NAT, which needs a NIC with a fixed address.
    const [nic, device] = Object.entries(now.expanded_devices).find(([, { type }]) => type === "nic") ?? [];
    const address = device?.["ipv4.address"] ?? addressesOf(stateOf(now), "inet")[0];
    if (!nic || !address) return "The VM needs a NIC with a fixed address. Start it, and its present address is taken.";
    return {
      devices: {
        [nic]: { ...device, "ipv4.address": address },
        [name]: { ...proxy, connect: `${protocol.value}:${address}:${to}`, nat: "true" },
      },
      outcome,
    };
  };
  return (
    <EditDialog of={of} title={`Forward a port to ${of.name}`} edit={edit}>
      <div class="row">
        <TextField label="Port of the host" of={outer} placeholder="8080" />
        <TextField label="Port of the instance" of={inner} placeholder={outer.value || "80"} />
      </div>
      <Segments
        label="Protocol"
        of={protocol}
        options={[
          ["tcp", "TCP"],
          ["udp", "UDP"],
        ]}
      />
      <TextField label="Address of the host" of={host} help="0.0.0.0 stands for all IPv4 addresses of the host." />
    </EditDialog>
  );
};

const NicForm: Form = ({ of }) => {
  const networks = (useNetworks(of.project).data ?? []).filter(({ managed }) => managed);
  const unused = networks.find(
    ({ name }) => !Object.values(of.expanded_devices).some(({ network }) => network === name),
  );
  const [chosen, address] = [useSignal(""), useSignal("")];
  const network =
    chosen.value || !unused
      ? firstUnlessChosen(
          chosen,
          networks.map(({ name }) => name),
        )
      : firstUnlessChosen(chosen, [unused.name]);
  const edit = (now: Instance) => {
    const name = freeName("eth", now.expanded_devices);
    const nic = withoutEmpty({ type: "nic", name, network: network.value, "ipv4.address": address.value.trim() });
    return network.value
      ? {
          devices: { [name]: nic },
          outcome: `${now.name} gets a NIC on network ${network.value}. The guest has to configure it.`,
        }
      : "There is no network.";
  };
  return (
    <EditDialog of={of} title={`Add a NIC to ${of.name}`} edit={edit}>
      <SelectField
        label="Network"
        of={network}
        options={networks.map(({ name, type, config }) => [
          name,
          [name, type, config["ipv4.address"]].filter(Boolean).join(", "),
        ])}
      />
      <TextField label="IPv4 address" of={address} placeholder="By DHCP" />
    </EditDialog>
  );
};

const TagsForm: Form = ({ of }) => {
  const tags = useSignal(tagsOf(of).join(", "));
  return (
    <EditDialog
      of={of}
      title={`Tags of ${of.name}`}
      edit={() => ({
        config: {
          "user.tags": tags.value
            .split(/[\s,]+/)
            .filter(Boolean)
            .join(","),
        },
      })}
    >
      <TextField
        label="Tags"
        of={tags}
        placeholder="shop, production"
        help="The list can be filtered and grouped by tags."
      />
    </EditDialog>
  );
};

const forms = {
  limits: ["Change CPUs and memory", LimitsForm],
  size: ["Resize the disk", DiskSizeForm],
  disk: ["Add a disk", AddDiskForm],
  port: ["Forward a port", PortForm],
  nic: ["Add a NIC", NicForm],
  tags: ["Edit tags", TagsForm],
} as const;
export type DailyJob = keyof typeof forms;

export function dailyAction(job: DailyJob, of: Instance): Action {
  const [label, Shown] = forms[job];
  return { label, run: () => openDialog(<Shown of={of} />) };
}
