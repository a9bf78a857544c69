import { useSignal } from "@preact/signals";
import type { Instance } from "../../api/types";
import { moveToMember, moveWithinServer, rebuilding } from "../../changes/instances";
import { snapshotting } from "../../changes/kept";
import { instanceThing } from "../../changes/things";
import { useImages, useMembers, usePools } from "../../live/lists";
import { clustered, session } from "../../live/session";
import { ReviewDialog } from "../../review/review";
import { CheckField, firstUnlessChosen, Segments, SelectField } from "../../widgets/fields";
import { go, href } from "../../widgets/router";
import { imageName } from "../images/names";
import { rootDisk } from "./facts";

export function MoveForm({ instance }: { instance: Instance }) {
  const kind = useSignal<"member" | "pool" | "project">(clustered.value ? "member" : "pool");
  const places = {
    member: [useMembers().data?.map(({ server_name }) => server_name), instance.location],
    pool: [usePools(instance.project).data?.map(({ name }) => name), rootDisk(instance.expanded_devices)?.[1].pool],
    project: [session.value?.projects.map(({ name }) => name), instance.project],
  } as const;
  const [all = [], now] = places[kind.value];
  const others = all.filter((each) => each !== now);
  const place = firstUnlessChosen(useSignal(""), others);
  const to = place.value;
  const change =
    kind.value === "member" ? moveToMember(instance, to) : moveWithinServer(instance, { [kind.value]: to });
  const follow = (watched: boolean) =>
    watched && kind.value === "project" && go(href(["instances", instance.name], to));
  const kinds: [typeof kind.value, string][] = [
    ["pool", "To a pool"],
    ["project", "To a project"],
  ];
  return (
    <ReviewDialog
      title={`Move ${instance.name}`}
      verb="Move"
      jobs={to ? [[change]] : `There is no other ${kind.value}.`}
      onDone={follow}
    >
      <Segments
        label="Destination"
        of={kind}
        options={clustered.value ? [["member", "To a member"], ...kinds] : kinds}
      />
      {to && <SelectField label={`From ${now} to`} of={place} options={others} />}
    </ReviewDialog>
  );
}

export function RebuildForm({ instance }: { instance: Instance }) {
  const images = (useImages(instance.project).data ?? []).filter(({ type }) => type === instance.type);
  const image = firstUnlessChosen(
    useSignal(instance.config["volatile.base_image"] ?? ""),
    images.map(({ fingerprint }) => fingerprint),
  );
  const saves = useSignal(false);
  const snapshot = saves.value
    ? [snapshotting(instanceThing(instance), "", false, undefined, "Before the rebuild")]
    : [];
  const jobs = image.value ? [[...snapshot, rebuilding(instance, image.value)]] : "This server has no suitable image.";
  return (
    <ReviewDialog title={`Rebuild ${instance.name}`} verb="Rebuild" jobs={jobs} danger>
      <SelectField label="Image" of={image} options={images.map((one) => [one.fingerprint, imageName(one)])} />
      <CheckField label="Take a snapshot first" of={saves} help="Then this rebuild can be undone." />
    </ReviewDialog>
  );
}
