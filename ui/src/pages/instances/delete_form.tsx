import type { Instance, InstanceState, Kept } from "../../api/types";
import { instanceDeletion } from "../../changes/instances";
import { instanceThing, urlOf } from "../../changes/things";
import { touches } from "../../live/instances";
import { useLive } from "../../live/query";
import { ReviewDialog } from "../../review/review";
import { count, size } from "../../text/units";
import { go } from "../../widgets/router";

type Whole = Instance & { snapshots: Kept[] | null; backups: Kept[] | null; state: InstanceState | null };

function lossOf({ name, snapshots, backups, state, expanded_devices }: Whole): string {
  const bytes = (state?.disk?.root?.usage ?? 0) + (backups ?? []).reduce((sum, one) => sum + (one.size ?? 0), 0);
  const lost = [
    name,
    snapshots?.length && count(snapshots.length, "snapshot"),
    backups?.length && count(backups.length, "backup"),
    bytes > 0 && size(bytes),
  ];
  const kept = Object.values(expanded_devices).filter(({ type, pool, source }) => type === "disk" && pool && source);
  return [`Deletes ${lost.filter(Boolean).join(", ")}.`, ...kept.map(({ source }) => `Volume ${source} stays.`)].join(
    " ",
  );
}

/** `then`: where to go afterwards. */
export function DeleteForm({ instance, then }: { instance: Instance; then?: string }) {
  const { data, error } = useLive<Whole>(
    urlOf(instanceThing(instance), "?recursion=1"),
    touches(instance.project, instance.name),
  );
  // An instance on an offline member cannot be measured.
  const jobs = data ? [instanceDeletion(data, lossOf(data))] : error ? [instanceDeletion(instance)] : "Loading";
  const isValuable = instance.status !== "Stopped" || Boolean(data?.snapshots?.length || data?.backups?.length);
  return (
    <ReviewDialog
      title={`Delete instance ${instance.name}`}
      verb="Delete"
      danger
      jobs={jobs}
      confirmName={isValuable ? instance.name : undefined}
      onDone={(watched) => watched && then && go(then)}
    />
  );
}
