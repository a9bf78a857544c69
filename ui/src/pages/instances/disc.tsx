import { useSignal } from "@preact/signals";
import type { Devices, Instance } from "../../api/types";
import type { Job } from "../../changes/change";
import { writableInstance } from "../../changes/instances";
import { instanceThing, type Named, update } from "../../changes/things";
import { freeName } from "../../editors/devices";
import { useInstance } from "../../live/instances";
import { useVolumes } from "../../live/lists";
import { ReviewDialog } from "../../review/review";
import { CheckField, Segments } from "../../widgets/fields";
import { useIso } from "../storage/iso";

export const bootFirst = { "boot.priority": "10" };

/** Puts a disc into a virtual machine, or takes it out. */
export function DiscForm({ name, project, location }: Named & Pick<Instance, "location">) {
  const query = useInstance(project, name);
  const iso = useIso(project, location === "none" ? undefined : location);
  const volumes = useVolumes(project).data ?? [];
  const [wish, boots] = [useSignal<"insert" | "eject">("insert"), useSignal(true)];
  const isDisc = ({ pool, source = "" }: Devices[string]) =>
    pool
      ? volumes.some((one) => one.pool === pool && one.name === source && one.content_type === "iso")
      : source.endsWith(".iso");
  const [drive, disc] = Object.entries(query.data?.devices ?? {}).find(([, device]) => isDisc(device)) ?? [];

  const jobs = (): Job[] | string => {
    if (!query.data) return query.error?.message ?? "Loading";
    const before = writableInstance(query.data);
    const { [drive ?? ""]: _, ...others } = before.devices;
    const change = (devices: Devices) =>
      update(instanceThing({ name, project }), before, { ...before, devices }, query.etag);
    if (drive && wish.value === "eject") return [[change(others)]];
    if (typeof iso.chosen === "string") return iso.chosen;
    const inserted = change({
      ...others,
      [drive ?? freeName("cd", query.data.expanded_devices)]: { ...iso.chosen.disc, ...(boots.value && bootFirst) },
    });
    if (inserted.differences?.length === 0) return "This disc is in the drive.";
    return [
      [
        ...iso.chosen.before,
        iso.chosen.before.length > 0 ? { ...inserted, unplanned: "The disc is inserted." } : inserted,
      ],
    ];
  };

  return (
    <ReviewDialog title={`Change the disc of ${name}`} verb="Apply" jobs={jobs()}>
      <p>{disc ? `In the drive: ${disc.source}` : "The drive is empty."}</p>
      {drive && (
        <Segments
          label="Action"
          of={wish}
          options={[
            ["insert", "Insert another disc"],
            ["eject", "Eject"],
          ]}
        />
      )}
      {(!drive || wish.value === "insert") && (
        <>
          {iso.fields}
          <CheckField label="Boot from the disc" of={boots} />
        </>
      )}
    </ReviewDialog>
  );
}
