import { useSignal } from "@preact/signals";
import type { Cloud, CloudMember, CloudNetwork, ServerSetup } from "../../api/cloud";
import { cloudChange } from "../../changes/cloud";
import { clustered, session } from "../../live/session";
import { ReviewDialog } from "../../review/review";
import { Notice } from "../../widgets/basics";
import { bound, CheckField, ManyField, SelectField, TextField, type Value } from "../../widgets/fields";
import { href } from "../../widgets/router";
import { ServerFields } from "./servers";

const networkTypes: [string, string][] = [
  ["ovn", "OVN"],
  ["direct", "Direct: a bridge or VLAN of the hosts"],
  ["fan", "Fan"],
];

const uplinkFields: [keyof CloudNetwork, string, string][] = [
  ["ipv4_gateway", "IPv4 gateway", "192.0.2.1/24"],
  ["ipv4_range", "IPv4 range for routers", "192.0.2.100-192.0.2.199"],
  ["ipv6_gateway", "IPv6 gateway", "2001:db8::1/64"],
  ["dns_servers", "DNS servers", "The gateways"],
];

const serverAt = (all: Value<ServerSetup[]>, server: ServerSetup) =>
  bound(server, (changed) => {
    all.value = all.value.map((each) => (each.name === server.name ? changed : each));
  });

/** Without the fields that the form does not show. */
function networkAsShown({ type, vlan, ...uplink }: CloudNetwork, hasInterfaces: boolean): CloudNetwork {
  if (!hasInterfaces) return { type };
  return type === "ovn" ? { type, vlan, ...uplink } : { type, vlan };
}

function NetworkFields({ of, hasInterfaces }: { of: Value<CloudNetwork>; hasInterfaces: boolean }) {
  const part = (name: keyof CloudNetwork) =>
    bound(of.value[name] ?? "", (text) => {
      of.value = { ...of.value, [name]: text.trim() };
    });
  return (
    <>
      <SelectField
        label="Network"
        options={networkTypes}
        of={part("type")}
        help="Without an interface, OVN reaches the outside through NAT on the hosts."
      />
      {hasInterfaces && <TextField label="VLAN" of={part("vlan")} placeholder="None" />}
      {hasInterfaces &&
        of.value.type === "ovn" &&
        uplinkFields.map(([name, label, example]) => (
          <TextField key={name} label={label} placeholder={example} of={part(name)} />
        ))}
    </>
  );
}

/** `members`: of the cluster; none if this server is in no cluster. */
export function SetupForm({ members }: { members: string[] }) {
  const ownName = session.value?.server.environment.server_name.split(".")[0] ?? "";
  const servers = useSignal<ServerSetup[]>((members.length > 0 ? members : [ownName]).map((name) => ({ name })));
  const network = useSignal<CloudNetwork>({ type: "ovn" });
  const [address, cephfs, skipsTest] = [useSignal(""), useSignal(true), useSignal(false)];
  const takesInterfaces = network.value.type !== "fan";
  const chosen = servers.value.map((each) => ({
    ...each,
    address: address.value.trim(),
    uplink: takesInterfaces ? each.uplink : "",
  }));
  const hasInterfaces = chosen.some(({ uplink }) => uplink);
  const hasCeph = chosen.some(({ ceph_disks }) => ceph_disks?.length);
  const setup = {
    servers: chosen,
    ceph: { cephfs: hasCeph && cephfs.value },
    network: networkAsShown(network.value, hasInterfaces),
    skip_gateway_test: skipsTest.value,
  };
  const needsAddress = !clustered.value && !address.value.trim();
  return (
    <ReviewDialog
      title="Set up a cloud"
      verb="Create"
      jobs={needsAddress ? "Enter the address." : [[cloudChange("Create the cloud", { action: "init", setup })]]}
    >
      {members.length < 3 && (
        <Notice>
          High availability needs three servers. <a href={href(["cluster"])}>Add them to the cluster</a> first.
        </Notice>
      )}
      {!clustered.value && <TextField label="Address" help="At which further servers reach this one." of={address} />}
      {servers.value.map((each) => (
        <ServerFields
          key={each.name}
          of={serverAt(servers, each)}
          wanted={{ local: true, ceph: true, uplink: takesInterfaces }}
        />
      ))}
      {hasCeph && <CheckField label="Create a CephFS for shared volumes" of={cephfs} />}
      <NetworkFields of={network} hasInterfaces={hasInterfaces} />
      <CheckField
        label="Skip the gateway test"
        help="For networks without DHCP, or whose gateway ignores pings."
        of={skipsTest}
      />
    </ReviewDialog>
  );
}

/** For members of the cluster that are not in the cloud. */
export function AddForm({ cloud, members }: { cloud: Cloud; members: string[] }) {
  const servers = useSignal<ServerSetup[]>(members.map((name) => ({ name })));
  const { network, servers: first } = cloud.setup;
  const uplink = Boolean(network?.ipv4_gateway || network?.ipv6_gateway) || first.some((each) => each.uplink);
  const wanted = { ceph: cloud.ceph_health !== "", uplink };
  const change = cloudChange(`Add ${members.join(", ")}`, { action: "add", setup: { servers: servers.value } });
  return (
    <ReviewDialog title="Add members to the cloud" verb="Add" jobs={[[change]]}>
      {servers.value.map((each) => (
        <ServerFields key={each.name} of={serverAt(servers, each)} wanted={wanted} />
      ))}
    </ReviewDialog>
  );
}

export function AddDisksForm({ member }: { member: string }) {
  const server = useSignal<ServerSetup>({ name: member });
  const disks = server.value.ceph_disks ?? [];
  const change = cloudChange(`Add disks of ${member}`, { action: "add-disks", member, disks });
  return (
    <ReviewDialog title="Add disks to Ceph" verb="Add" jobs={disks.length > 0 ? [[change]] : "Choose the disks."}>
      <ServerFields of={server} wanted={{ ceph: true }} />
    </ReviewDialog>
  );
}

/** `old`: an OSD, or a path. */
export function ReplaceDiskForm({ member, old }: { member: string; old: string }) {
  const server = useSignal<ServerSetup>({ name: member });
  const disks = [{ path: old }, ...(server.value.ceph_disks ?? [])];
  const change = cloudChange(`Replace ${old} of ${member}`, { action: "replace-disk", member, disks });
  return (
    <ReviewDialog
      title={change.title}
      verb="Replace"
      jobs={disks.length === 2 ? [[change]] : "Choose one new disk."}
      danger
    >
      <ServerFields of={server} wanted={{ ceph: true }} />
    </ReviewDialog>
  );
}

export function RemoveDisksForm({ member }: { member: CloudMember }) {
  const [paths, force] = [useSignal<string[]>([]), useSignal(false)];
  const disks = paths.value.map((path) => ({ path }));
  const change = cloudChange(`Remove disks of ${member.name}`, {
    action: "remove-disks",
    member: member.name,
    disks,
    force: force.value,
  });
  return (
    <ReviewDialog
      title="Remove disks from Ceph"
      verb="Remove"
      jobs={disks.length > 0 ? [[change]] : "Choose the disks."}
      danger
    >
      <ManyField
        label="Disks"
        of={paths}
        options={member.disks.map(({ path, osd }) => (osd < 0 ? path : [`osd.${osd}`, `${path} (osd.${osd})`]))}
      />
      <CheckField label="Force: do not move the data off first" of={force} />
    </ReviewDialog>
  );
}

export function RemoveMemberForm({ member }: { member: string }) {
  const [force, keeps] = [useSignal(false), useSignal(false)];
  const change = cloudChange(`Remove ${member}`, {
    action: "remove",
    member,
    force: force.value,
    keep_disks: force.value && keeps.value,
  });
  const option = (
    <>
      <CheckField label="Force: the member is lost, or Ceph cannot move its data first" of={force} />
      {force.value && <CheckField label="Keep its OSDs: the host is being reinstalled" of={keeps} />}
    </>
  );
  return (
    <ReviewDialog title={`Remove ${member} from the cloud`} verb="Remove" jobs={[[change]]} option={option} danger />
  );
}
