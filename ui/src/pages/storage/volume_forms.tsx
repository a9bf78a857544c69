import { useSignal } from "@preact/signals";
import type { Volume } from "../../api/types";
import type { Job } from "../../changes/change";
import { withoutEmpty } from "../../changes/differences";
import { writableInstance } from "../../changes/instances";
import { copiedVolume, emptyVolume, uploadedVolume, volumeMove } from "../../changes/storage";
import { instanceThing, type Thing, update } from "../../changes/things";
import { freeName } from "../../editors/devices";
import { useInstance, useInstances } from "../../live/instances";
import { useMembers, usePools } from "../../live/lists";
import { ReviewDialog } from "../../review/review";
import { byText, typedSize } from "../../text/units";
import { FileField, firstUnlessChosen, Segments, SelectField, TextField } from "../../widgets/fields";
import { project } from "../../widgets/router";
import { isMachine } from "../instances/facts";
import { useIso } from "./iso";
import { VolumeSizeField } from "./volume_size";

const usePoolNames = () => (usePools(project.value).data ?? []).map(({ name }) => name);

export function CreateForm() {
  const kind = useSignal<"filesystem" | "block" | "iso" | "backup">("filesystem");
  const [name, size, file] = [useSignal(""), useSignal(""), useSignal<File | undefined>(undefined)];
  const [pools, members] = [usePoolNames(), (useMembers().data ?? []).map(({ server_name }) => server_name)];
  const [pool, member] = [firstUnlessChosen(useSignal("default"), pools), firstUnlessChosen(useSignal(""), members)];
  const wish = { project: project.value, pool: pool.value, name: name.value.trim(), target: member.value || undefined };
  const iso = useIso(wish.project, wish.target, true);
  const jobs = (): Job[] | string => {
    if (kind.value === "iso") return typeof iso.chosen === "string" ? iso.chosen : [iso.chosen.before];
    if (!wish.name) return "Enter the name.";
    if (kind.value === "backup")
      return file.value ? [[uploadedVolume(wish, file.value, "backup")]] : "Choose a backup.";
    return [[emptyVolume(wish, kind.value, withoutEmpty({ size: typedSize(size.value) }))]];
  };
  return (
    <ReviewDialog title="Create volume" verb="Create" jobs={jobs()}>
      <Segments
        label="Kind"
        of={kind}
        options={[
          ["filesystem", "File system"],
          ["block", "Disk"],
          ["iso", "ISO image"],
          ["backup", "From a backup"],
        ]}
      />
      {kind.value === "iso" ? (
        iso.fields
      ) : (
        <>
          <TextField label="Name" of={name} />
          {kind.value === "backup" ? (
            <FileField label="Backup file" of={file} />
          ) : (
            <VolumeSizeField of={size} pool={pool.value} content={kind.value} />
          )}
          <SelectField label="Pool" of={pool} options={pools} />
        </>
      )}
      {members.length > 0 && <SelectField label="Member" of={member} options={members} />}
    </ReviewDialog>
  );
}

export function CopyForm({ volume, thing }: { volume: Volume; thing: Thing }) {
  const [name, pool] = [useSignal(`${volume.name}-copy`), useSignal(volume.pool)];
  const wish = { project: project.value, pool: pool.value, name: name.value.trim(), target: thing.member };
  return (
    <ReviewDialog
      title={`Copy volume ${volume.name}`}
      verb="Copy"
      jobs={wish.name ? [[copiedVolume(wish, volume)]] : "Enter a name for the copy."}
    >
      <TextField label="Name" of={name} />
      <SelectField label="Pool" of={pool} options={usePoolNames()} />
    </ReviewDialog>
  );
}

export function MoveForm({ volume, thing }: { volume: Volume; thing: Thing }) {
  const others = usePoolNames().filter((name) => name !== volume.pool);
  const pool = firstUnlessChosen(useSignal(""), others);
  return (
    <ReviewDialog
      title={`Move volume ${volume.name}`}
      verb="Move"
      jobs={pool.value ? [[volumeMove(thing, volume.pool, pool.value)]] : "There is no other pool."}
    >
      <SelectField label="To pool" of={pool} options={others} />
    </ReviewDialog>
  );
}

function AttachTo({ volume, name, children }: { volume: Volume; name: string; children: preact.ComponentChildren }) {
  const path = useSignal(`/mnt/${volume.name}`);
  const query = useInstance(project.value, name);
  const isFolder = volume.content_type === "filesystem";
  const jobs = () => {
    if (!query.data) return query.error?.message ?? "Loading";
    const before = writableInstance(query.data);
    const disk = { type: "disk", pool: volume.pool, source: volume.name, ...(isFolder && { path: path.value.trim() }) };
    const devices = { ...before.devices, [freeName("disk", query.data.expanded_devices)]: disk };
    return [[update(instanceThing(query.data), before, { ...before, devices }, query.etag)]];
  };
  return (
    <ReviewDialog
      title={`Attach volume ${volume.name}`}
      verb="Attach"
      jobs={name ? jobs() : "No instance can use this volume."}
    >
      {children}
      {isFolder && <TextField label="Path in the instance" of={path} />}
    </ReviewDialog>
  );
}

export function AttachForm({ volume }: { volume: Volume }) {
  const fitting = (useInstances(project.value).data ?? []).filter(
    (one) => volume.content_type === "filesystem" || isMachine(one),
  );
  const names = fitting.map(({ name }) => name).sort(byText);
  const instance = firstUnlessChosen(useSignal(""), names);
  return (
    <AttachTo volume={volume} name={instance.value}>
      <SelectField label="Instance" of={instance} options={names} />
    </AttachTo>
  );
}
