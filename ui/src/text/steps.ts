import type { Operation, Step } from "../api/types";
import { capital } from "./units";

// A step that is not here is shown by its kind.
const words: Record<string, string> = {
  "apply.change": "Change a resource",
  "apply.delete": "Delete resources",
  "apply.record": "Record the applied values",
  "apply.report": "Check the deletions",
  "backup.forget": "Remove the backup's file",
  "backup.pack": "Pack the backup",
  "backup.unpack": "Unpack the backup",
  "door.apply": "Stop listening at the old addresses",
  "door.listen": "Listen at the new addresses",
  "image.fetch": "Download the image",
  "image.forget": "Remove the image's files",
  "image.store": "Store the image",
  "image.unload": "Remove the unpacked image from the pools",
  "instance.adapt": "Update the running instance",
  "instance.boot": "Start the instance",
  "instance.depart": "Migrate the instance to the target member",
  "instance.follow": "Apply the profiles to the instance",
  "instance.forget": "Remove the instance's logs and DHCP leases",
  "instance.freeze": "Pause the instance",
  "instance.halt": "Stop the instance",
  "instance.mirror": "Copy the running VM's disk",
  "instance.switch": "Switch the VM to the copy",
  "instance.hold": "Suspend the instance's writes",
  "instance.receive": "Receive the instance",
  "instance.release": "Resume the instance's writes",
  "instance.replaced": "Record that the volume was replaced",
  "instance.save": "Save the instance's memory",
  "instance.serve": "Wait for the replication",
  "instance.take": "Take over the instance's volumes",
  "instance.thaw": "Resume the instance",
  "instance.wake": "Resume from the saved memory",
  "network.apply": "Set up the network on the host",
  "network.make": "Bring the network up",
  "network.remove": "Take the network down",
  "oidc.discover": "Query the identity provider",
  "ovn.reach": "Check the connection to OVN",
  "ovn.sync": "Update the OVN database",
  "pool.adapt": "Change the pool's options",
  "pool.create": "Create the pool",
  "pool.destroy": "Destroy the pool",
  "pool.grow": "Grow the pool",
  "pool.vacate": "Remove unpacked images from the pool",
  "repository.store": "Store in the repository",
  "sink.apply": "Start or stop the delivery",
  "volume.clone": "Clone the image",
  "volume.copy": "Copy the volume",
  "volume.create": "Create the volume",
  "volume.destroy": "Destroy the volume",
  "volume.download": "Download the ISO image",
  "volume.import": "Import the volume",
  "volume.limit": "Set the volume's size",
  "volume.pack": "Pack the backup",
  "volume.release": "Release the volume for the target member",
  "volume.rename": "Rename the volume",
  "volume.replace": "Replace the old volume with the new one",
  "volume.unpack": "Unpack the backup",
};

export function stepText(step: Step): string {
  if (step.title) return step.title;
  const text = words[step.kind] ?? capital(step.kind.replace(".", ": "));
  if (step.kind === "instance.follow" && step.args.name) return `Apply the profiles to ${step.args.name}`;
  const of = step.args.snapshot
    ? `snapshot ${step.args.snapshot}`
    : step.args.volume?.startsWith("snapshots/") && "a snapshot";
  const named = of ? text.replace("the volume", `the volume of ${of}`) : text;
  return step.args.pool && step.kind.startsWith("volume.") ? `${named} in pool ${step.args.pool}` : named;
}

export const cancelText: Record<NonNullable<Operation["cancel_effect"]>, string> = {
  no: "The operation can no longer be cancelled.",
  now: "The operation stops immediately. There is nothing to roll back.",
  after_step: "The current step finishes, and then the operation is rolled back.",
  will_undo: "The operation stops immediately and is rolled back.",
};
