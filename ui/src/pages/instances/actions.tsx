import { useSignal } from "@preact/signals";
import {
  Camera,
  CirclePower,
  Copy,
  Disc3,
  Hammer,
  type LucideIcon,
  MoveRight,
  Package,
  Pause,
  Play,
  RotateCw,
  Trash2,
} from "lucide-preact";
import type { Instance } from "../../api/types";
import { publishing } from "../../changes/images";
import { instanceDeletion, type Power, power, powerWords } from "../../changes/instances";
import { snapshotting } from "../../changes/kept";
import { deletion, instanceThing, renaming } from "../../changes/things";
import { may, mayInProject } from "../../live/session";
import { propose, ReviewDialog } from "../../review/review";
import { askName, renameAction } from "../../review/usual_actions";
import { count } from "../../text/units";
import type { Action, Offered } from "../../widgets/actions";
import { openDialog } from "../../widgets/dialog";
import { CheckField } from "../../widgets/fields";
import { go, href } from "../../widgets/router";
import { exportAction, snapshotAction } from "../kept";
import { DeleteForm } from "./delete_form";
import { DiscForm } from "./disc";
import { isMachine, isUp, runs } from "./facts";
import { MoveForm, RebuildForm } from "./forms";

export const mayDo = (entitlement: string, instance: Instance) => may(entitlement, "instance", instance);

/** What can be asked of an instance's power, and in which states. */
const powers: [Power, LucideIcon, (instance: Instance) => boolean][] = [
  ["start", Play, ({ status }) => status === "Stopped"],
  ["unfreeze", Play, ({ status }) => status === "Frozen"],
  ["restart", RotateCw, runs],
  ["stop", CirclePower, ({ status, conditions }) => status !== "Stopped" || conditions?.summary === "restarting"],
  ["freeze", Pause, runs],
];

function PowerForm({ instances, action }: { instances: Instance[]; action: Power }) {
  const force = useSignal(false);
  const verb = powerWords[action];
  const title = `${verb} ${instances.length === 1 ? instances[0]?.name : count(instances.length, "instance")}`;
  const byForce = (action === "stop" || action === "restart") && (
    <CheckField label="Force, without a clean shutdown" of={force} />
  );
  return (
    <ReviewDialog
      title={title}
      verb={verb}
      jobs={instances.map((one) => [power(one, action, force.value)])}
      option={byForce}
    />
  );
}

/** Each is offered if it fits one of the instances. The plan says why others are left out. */
export function powerActions(instances: Instance[]): Action[] {
  const fitting = powers.filter(([, , fits]) => instances.some((one) => fits(one) && mayDo("can_update_state", one)));
  return fitting.map(([action, icon]) => ({
    label: powerWords[action],
    icon,
    run: () => openDialog(<PowerForm instances={instances} action={action} />),
  }));
}

export function actionsForMany(instances: Instance[]): Offered[] {
  const title = (verb: string) => `${verb} ${count(instances.length, "instance")}`;
  const snapshots = () => instances.map((one) => [snapshotting(instanceThing(one), "", false)]);
  // One that he may not delete is not stopped first: its plan says no.
  const jobOf = (one: Instance) => (mayDo("can_delete", one) ? instanceDeletion(one) : [deletion(instanceThing(one))]);
  const deletions = () => propose("Delete", instances.map(jobOf), { title: title("Delete"), danger: true });
  return [
    ...powerActions(instances),
    instances.some((one) => mayDo("can_manage_snapshots", one)) && {
      label: "Take snapshot",
      icon: Camera,
      run: () => propose("Snapshot", snapshots(), { title: title("Take a snapshot of") }),
    },
    instances.some((one) => mayDo("can_delete", one)) && {
      label: "Delete",
      icon: Trash2,
      danger: true,
      run: deletions,
    },
  ];
}

/** What can be made of an instance or of a snapshot, which is called INSTANCE/SNAPSHOT. */
export function offspringActions(project: string, source: string): Offered[] {
  const naming = { title: `Publish an image of ${source}`, verb: "Publish", label: "Alias of the image" };
  return [
    mayInProject("can_create_instances", project) && {
      label: "Copy",
      icon: Copy,
      run: () => go(href(["create"], project, { copy: source })),
    },
    mayInProject("can_create_images", project) && {
      label: "Publish image",
      icon: Package,
      run: () => askName({ ...naming, change: (alias) => publishing(project, source, alias) }),
    },
  ];
}

/** Only a stopped instance can be renamed. */
function restartingRename(instance: Instance): Action {
  const thing = instanceThing(instance);
  const change = (name: string) => [
    power(instance, "stop"),
    { ...renaming(thing, name), unplanned: "The instance gets the name, also as its hostname." },
    { ...power({ ...instance, name }, "start"), unplanned: "The instance boots again.", outcome: undefined },
  ];
  return {
    ...renameAction(thing),
    run: () =>
      askName({ title: `Stop, rename and start ${instance.name}`, verb: "Rename", was: instance.name, change }),
  };
}

/** `then`: where to go when it was deleted. */
export function actionsFor(instance: Instance, then?: string): Offered[] {
  const [thing, mayEdit] = [instanceThing(instance), mayDo("can_edit", instance)];
  return [
    ...powerActions([instance]),
    mayDo("can_manage_snapshots", instance) && snapshotAction(thing, isMachine(instance) && isUp(instance)),
    mayEdit &&
      isMachine(instance) && { label: "Change disc", icon: Disc3, run: () => openDialog(<DiscForm {...instance} />) },
    ...offspringActions(instance.project, instance.name),
    mayDo("can_manage_backups", instance) && exportAction(thing),
    mayEdit && (isUp(instance) && !instance.ephemeral ? restartingRename(instance) : renameAction(thing)),
    mayEdit && { label: "Move", icon: MoveRight, run: () => openDialog(<MoveForm instance={instance} />) },
    mayEdit && { label: "Rebuild", icon: Hammer, run: () => openDialog(<RebuildForm instance={instance} />) },
    mayDo("can_delete", instance) && {
      label: "Delete",
      icon: Trash2,
      danger: true,
      run: () => openDialog(<DeleteForm instance={instance} then={then} />),
    },
  ];
}
