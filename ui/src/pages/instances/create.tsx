import { useSignal } from "@preact/signals";
import type { Config, Devices, Profile } from "../../api/types";
import type { Job } from "../../changes/change";
import { withoutEmpty } from "../../changes/differences";
import { instanceCreation, instanceImport } from "../../changes/instances";
import { ConfigEditor } from "../../editors/config";
import { part } from "../../editors/editor";
import { keysOf } from "../../editors/keys";
import { useInstances } from "../../live/instances";
import { useMemberGroups, useMembers, useNetworks, usePools, useProfiles } from "../../live/lists";
import { clustered } from "../../live/session";
import { Review } from "../../review/review";
import { freeInstanceName, sshKeys } from "../../text/names";
import { typedSize } from "../../text/units";
import { draftOf } from "../../widgets/draft";
import { CheckField, ManyField, type Option, SelectField, TextField } from "../../widgets/fields";
import { Page } from "../../widgets/page";
import { go, href, project as shownProject } from "../../widgets/router";
import { SizeField } from "../../widgets/size_field";
import { rootDisk } from "./facts";
import { SetUpNotice } from "./set_up";
import { type Origin, useOrigin } from "./source";

const blank = {
  name: "",
  cpu: "",
  memory: "",
  disk: "",
  pool: "",
  network: "",
  user: "root",
  keys: "",
  target: "",
  os: "",
};
/** What the installer of Windows 11 requires. */
const windowsSizes = { cpu: "2", memory: "4GiB", disk: "64GiB" };
const systems: Option[] = [
  ["", "Linux, or another with virtio drivers"],
  ["Windows", "Windows"],
];
type Typed = typeof blank;

function withSystem(typed: Typed, os: string): Typed {
  const { cpu, memory, disk } = os === "Windows" ? windowsSizes : blank;
  const [typedCpu, typedMemory, typedDisk] = [typed.cpu.trim(), typed.memory.trim(), typed.disk.trim()];
  return { ...typed, os, cpu: typedCpu || cpu, memory: typedMemory || memory, disk: typedDisk || disk };
}

function configOf({ cpu, memory, user, keys, os }: Typed, more: Config): Config {
  const ssh = sshKeys(keys).map((key, at) => [`cloud-init.ssh-keys.key${at + 1}`, `${user.trim() || "root"}:${key}`]);
  return withoutEmpty({
    "limits.cpu": cpu.trim(),
    "limits.memory": typedSize(memory),
    "image.os": os,
    ...Object.fromEntries(ssh),
    ...more,
  });
}

/** Only what is to be otherwise than the profiles say. */
function devicesOf({ disk, pool, network }: Typed, given: Devices, firstPool: string): Devices {
  const [rootName = "root", root] = rootDisk(given) ?? [];
  const [card = "eth0"] = Object.entries(given).find(([, { type }]) => type === "nic") ?? [];
  const own = withoutEmpty({
    type: "disk",
    path: "/",
    pool: firstPool,
    ...root,
    ...withoutEmpty({ pool, size: typedSize(disk) }),
  });
  return {
    ...((pool || disk.trim() || !root) && { [rootName]: own }),
    ...(network && { [card]: { type: "nic", name: card, network } }),
  };
}

function useForm(project: string) {
  const all = draftOf(`create ${project}`, blank);
  const instances = useInstances(project).data ?? [];
  return {
    field: (name: keyof Typed) => part(all, name),
    values: all.value,
    clear: () => {
      all.value = blank;
    },
    /** The devices of the instance that is copied, or whose snapshot is copied. */
    devicesOfSource: (source: string): Devices =>
      instances.find((one) => one.name === source.split("/")[0])?.expanded_devices ?? {},
    proposedName: (origin: Origin) =>
      freeInstanceName(origin.word, (name) => instances.some((one) => one.name === name)),
  };
}

function givenBy(chosen: string[], profiles: Profile[]): Devices {
  return Object.assign({}, ...chosen.map((name) => profiles.find((one) => one.name === name)?.devices));
}

const networksOf = (devices: Devices) =>
  Object.values(devices)
    .flatMap(({ type, network, parent, nictype }) => (type === "nic" ? [network ?? parent ?? nictype] : []))
    .join(", ");

function outcomeOf(name: string, devices: Devices, starts: boolean): string {
  const [networks, pool] = [networksOf(devices), rootDisk(devices)?.[1].pool];
  return `Creates ${name} in pool ${pool}, ${networks ? `on network ${networks}` : "without a network"}${starts ? ", and starts it" : ""}.`;
}

function CreateForm({ project }: { project: string }) {
  const { field, values, clear, devicesOfSource, proposedName } = useForm(project);
  const [chosenProfiles, more, start] = [
    draftOf(`create profiles ${project}`, ["default"]),
    draftOf<Config>(`create keys ${project}`, {}),
    useSignal(true),
  ];
  const [profiles, pools, networks] = [
    useProfiles(project).data,
    usePools(project).data ?? [],
    useNetworks(project).data ?? [],
  ];
  const members = (useMembers().data ?? []).map(({ server_name }) => server_name);
  const targets = [...members, ...(useMemberGroups().data ?? []).map(({ name }) => `@${name}`)];
  const { fields, origin } = useOrigin(project, members.includes(values.target) ? values.target : undefined);
  const made = typeof origin === "string" || origin instanceof File ? undefined : origin;
  const name = values.name.trim() || (made ? proposedName(made) : "");
  const isCopy = made?.source.type === "copy";
  const isEmptyVm = made?.type === "virtual-machine" && made.source.type === "none";
  const wanted = withSystem(values, isEmptyVm ? values.os : "");
  const vmSizes = wanted.os === "Windows" ? windowsSizes : { cpu: "1", memory: "1GiB", disk: "10GiB" };
  const sizes = made?.type === "virtual-machine" ? vmSizes : { cpu: "all", memory: "no limit", disk: "no limit" };

  const jobs = (): Job[] | string => {
    if (origin instanceof File) return [[instanceImport(origin, project, name, values.pool)]];
    if (!made || !profiles) return made ? "Loading" : String(origin);
    const { source, type, before = [] } = made;
    if (clustered.value && before.length > 0 && !members.includes(values.target))
      return "Choose the member: the ISO image must be on the same member.";
    const given = source.type === "copy" ? devicesOfSource(source.source) : givenBy(chosenProfiles.value, profiles);
    const chosen = isCopy ? { ...blank, pool: values.pool } : wanted;
    const devices = isCopy && !values.pool ? {} : devicesOf(chosen, given, pools[0]?.name ?? "");
    const config = configOf(wanted, more.value);
    const starts = start.value && (source.type !== "none" || type === "virtual-machine");
    const wish = {
      name,
      project,
      type,
      source,
      config,
      devices,
      start: starts,
      target: values.target || undefined,
      ...(!isCopy && { profiles: chosenProfiles.value }),
    };
    const whole = {
      ...instanceCreation({ ...wish, devices: { ...devices, ...made.devices } }),
      outcome: outcomeOf(name, { ...given, ...devices }, starts),
    };
    return [[...before, before.length > 0 ? { ...whole, plannedBody: instanceCreation(wish).body } : whole]];
  };
  const judged = () => {
    try {
      return jobs();
    } catch (problem) {
      return (problem as Error).message;
    }
  };
  const proposed = judged();
  const then = href(name ? ["instances", name, ...(made?.devices ? ["screen"] : [])] : ["instances"], project);
  const ofProfiles = givenBy(chosenProfiles.value, profiles ?? []);
  const unless = (words: string, names: string[]): Option[] => [["", words], ...names];

  return (
    <Review
      verb={start.value && made ? "Create and start" : "Create"}
      jobs={proposed}
      onDone={(watched) => {
        clear();
        [chosenProfiles.value, more.value] = [["default"], {}];
        if (watched) go(then);
      }}
    >
      {fields}
      {isEmptyVm && <SelectField label="Operating system" of={field("os")} options={systems} />}
      <TextField label="Name" of={field("name")} placeholder={name || "From the backup"} />
      {!(origin instanceof File) && (
        <div class="row">
          <TextField label="CPUs" of={field("cpu")} placeholder={sizes.cpu} />
          <SizeField label="Memory" of={field("memory")} placeholder={sizes.memory} />
          {!isCopy && <SizeField label="Disk" of={field("disk")} placeholder={sizes.disk} />}
        </div>
      )}
      <div class="row">
        <SelectField
          label="Pool"
          of={field("pool")}
          options={unless(
            isCopy ? "As the original" : `From the profiles (${rootDisk(ofProfiles)?.[1].pool ?? "none"})`,
            pools.map(({ name }) => name),
          )}
        />
        {!(origin instanceof File) && !isCopy && (
          <SelectField
            label="Network"
            of={field("network")}
            options={unless(
              `From the profiles (${networksOf(ofProfiles) || "none"})`,
              networks.filter(({ managed }) => managed).map(({ name }) => name),
            )}
          />
        )}
        {clustered.value && !(origin instanceof File) && (
          <SelectField label="Member" of={field("target")} options={unless("Any", targets)} />
        )}
      </div>
      {made?.source.type === "image" && (
        <>
          <TextField
            label="SSH public key"
            of={field("keys")}
            rows={2}
            placeholder="ssh-ed25519 AAAA…"
            help="cloud-init adds it at the first start, so the image must have cloud-init."
          />
          {values.keys.trim() && <TextField label="User" of={field("user")} />}
        </>
      )}
      {!(origin instanceof File) && (
        <>
          <details>
            <summary>Profiles and more keys</summary>
            <div class="stack">
              {!isCopy && (
                <ManyField label="Profiles" of={chosenProfiles} options={(profiles ?? []).map(({ name }) => name)} />
              )}
              <ConfigEditor
                of={more}
                keys={keysOf("instance")}
                usual={["boot.autostart", "cloud-init.user-data", "security.nesting", "security.secureboot"]}
              />
            </div>
          </details>
          <CheckField label="Start it after creation" of={start} />
        </>
      )}
    </Review>
  );
}

export function CreatePage() {
  return (
    <Page title="Create instance" within={["instances", "Instances"]}>
      <SetUpNotice />
      <div class="tile">
        <CreateForm project={shownProject.value} />
      </div>
    </Page>
  );
}
