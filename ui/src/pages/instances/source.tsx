import { useSignal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import type { Devices, InstanceType } from "../../api/types";
import type { Change } from "../../changes/change";
import type { Source } from "../../changes/instances";
import { useInstances } from "../../live/instances";
import { useImages } from "../../live/lists";
import { session } from "../../live/session";
import { byText, size } from "../../text/units";
import { bound, CheckField, FileField, firstUnlessChosen, Segments } from "../../widgets/fields";
import { Picker } from "../../widgets/picker";
import { parameter } from "../../widgets/router";
import { useCatalog } from "../images/catalog";
import { imageName } from "../images/names";
import { useIso } from "../storage/iso";
import { bootFirst } from "./disc";
import { typeText } from "./facts";

/** What a new instance is made of. */
export interface Origin {
  source: Source;
  type: InstanceType;
  /** What the instance's name may begin with. */
  word: string;
  /** What has to be done first, and the devices that come of it. */
  before?: Change[];
  devices?: Devices;
}

interface Way {
  fields: ComponentChildren;
  /** Or what is missing. A file is a backup, which says everything itself. */
  origin: Origin | File | string;
}

function useLocalImage(project: string): Way & { none: boolean } {
  const read = useImages(project).data;
  const images = (read ?? []).toSorted((a, b) => byText(imageName(a), imageName(b)));
  const chosen = firstUnlessChosen(
    useSignal(parameter("image")),
    images.map(({ fingerprint }) => fingerprint),
  );
  const image = images.find(({ fingerprint }) => fingerprint === chosen.value);
  const among = images.map((one) => ({
    key: one.fingerprint,
    title: imageName(one),
    details: [typeText(one), size(one.size), one.properties.description].filter(Boolean).join(" · "),
  }));
  const alias = image?.aliases[0]?.name;
  return {
    none: read?.length === 0,
    fields: <Picker label="Image" of={chosen} among={among} />,
    origin: image
      ? {
          source: { type: "image", ...(alias ? { alias } : { fingerprint: image.fingerprint }) },
          type: image.type,
          word: imageName(image),
        }
      : "Choose an image.",
  };
}

function useRemoteImage(project: string, wanted: boolean): Way {
  const { fields, chosen } = useCatalog(project, wanted);
  if (!chosen) return { fields, origin: "Choose an image." };
  const { server, protocol, entry } = chosen;
  const [alias] = entry.aliases;
  const source: Source = {
    type: "image",
    server,
    protocol,
    ...(alias ? { alias } : { fingerprint: entry.fingerprint }),
  };
  return { fields, origin: { source, type: entry.type, word: entry.properties.os ?? alias ?? "" } };
}

function useInstaller(project: string, target: string | undefined): Way {
  const { fields, chosen } = useIso(project, target);
  if (typeof chosen === "string") return { fields, origin: chosen };
  const devices = { cd0: { ...chosen.disc, ...bootFirst } };
  return {
    fields,
    origin: {
      source: { type: "none" },
      type: "virtual-machine",
      word: chosen.disc.source ?? "",
      before: chosen.before,
      devices,
    },
  };
}

function useCopy(project: string): Way {
  const instances = useInstances(project).data ?? [];
  const [chosen, alone] = [useSignal(parameter("copy")), useSignal(false)];
  const original = instances.find(({ name }) => name === chosen.value.split("/")[0]);
  const among = instances.map((one) => ({
    key: one.name,
    title: one.name,
    details: `${typeText(one)} · ${one.status}`,
  }));
  const snapshot = parameter("copy").includes("/")
    ? [{ key: parameter("copy"), title: parameter("copy"), details: "Snapshot" }]
    : [];
  const source: Source = { type: "copy", source: chosen.value, ...(alone.value && { instance_only: true }) };
  return {
    fields: (
      <>
        <Picker label="Instance" of={chosen} among={[...snapshot, ...among.sort((a, b) => byText(a.title, b.title))]} />
        <CheckField label="Exclude snapshots" of={alone} />
      </>
    ),
    origin: original ? { source, type: original.type, word: original.name } : "Choose what to copy.",
  };
}

function useBackup(): Way {
  const file = useSignal<File | undefined>(undefined);
  return {
    fields: <FileField label="Backup file" of={file} help="A file written by lxc export." />,
    origin: file.value ?? "Choose a backup.",
  };
}

function useNothing(): Way {
  const type = useSignal<InstanceType>("container");
  return {
    fields: (
      <Segments
        label="Type"
        of={type}
        options={[
          ["container", "Container"],
          ["virtual-machine", "Virtual machine"],
        ]}
      />
    ),
    origin: { source: { type: "none" }, type: type.value, word: "empty" },
  };
}

export function useOrigin(project: string, target: string | undefined): Way {
  const chosen = useSignal(parameter("copy") ? "copy" : "");
  const local = useLocalImage(project);
  const way = chosen.value || (local.none ? "remote" : "local");
  const ways: Record<string, [string, Way]> = {
    local: ["Image", local],
    remote: ["Image server", useRemoteImage(project, way === "remote")],
    iso: ["ISO", useInstaller(project, target)],
    copy: ["Copy", useCopy(project)],
    backup: ["Backup", useBackup()],
    none: ["Empty", useNothing()],
  };
  const hasMachines = session.value?.server.environment.driver.includes("qemu");
  const options = Object.entries(ways).flatMap(([key, [label]]): [string, string][] =>
    key !== "iso" || hasMachines ? [[key, label]] : [],
  );
  const { fields, origin } = ways[way]?.[1] ?? local;
  const choose = (key: string) => {
    chosen.value = key;
  };
  return {
    origin,
    fields: (
      <>
        <Segments label="Source" of={bound(way, choose)} options={options} />
        {fields}
      </>
    ),
  };
}
