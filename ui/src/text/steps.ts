import type { Operation, Step } from "../api/types";
import { capital } from "./units";

// A step that is not here is shown by its kind.
const words: Record<string, string> = {
  "backup.forget": "Remove the backup's file",
  "backup.pack": "Pack the backup",
  "backup.unpack": "Unpack the backup",
  "door.apply": "Stop listening at the old addresses",
  "door.listen": "Listen at the new addresses",
  "image.fetch": "Download the image",
  "image.forget": "Remove the image's files",
  "image.store": "Store the image",
  "image.unload": "Remove the unpacked image from the pools",
  "instance.adapt": "Change the running instance",
  "instance.boot": "Start the instance",
  "instance.depart": "Send the instance to the other member",
  "instance.follow": "Give the instance what its profiles say",
  "instance.forget": "Remove its logs and leases",
  "instance.freeze": "Pause the instance",
  "instance.halt": "Stop the instance",
  "instance.hold": "Hold the instance's writes",
  "instance.receive": "Receive the instance",
  "instance.release": "Let the instance write again",
  "instance.save": "Save the instance's memory",
  "instance.thaw": "Resume the instance",
  "instance.wake": "Resume from the saved memory",
  "network.apply": "Set up the network on the host",
  "network.make": "Bring the network up",
  "network.remove": "Take the network down",
  "oidc.discover": "Ask the identity provider",
  "pool.adapt": "Change the pool's options",
  "pool.create": "Create the pool",
  "pool.destroy": "Destroy the pool",
  "pool.grow": "Grow the pool",
  "pool.vacate": "Remove unpacked images from the pool",
  "sink.apply": "Start or stop the delivery",
  "volume.clone": "Clone the image",
  "volume.copy": "Copy the volume",
  "volume.create": "Create the volume",
  "volume.destroy": "Destroy the volume",
  "volume.download": "Download the ISO image",
  "volume.import": "Import the volume",
  "volume.limit": "Set the volume's size",
  "volume.pack": "Pack the backup",
  "volume.rename": "Rename the volume",
  "volume.replace": "Put the new volume in place of the old",
  "volume.unpack": "Unpack the backup",
};

export function stepText(step: Step): string {
  const text = words[step.kind] ?? capital(step.kind.replace(".", ": "));
  if (step.kind === "instance.follow" && step.args.name) return `Give ${step.args.name} what its profiles say`;
  return step.args.pool && step.kind.startsWith("volume.") ? `${text} in pool ${step.args.pool}` : text;
}

export const cancelText: Record<NonNullable<Operation["cancel_effect"]>, string> = {
  no: "It cannot be cancelled any more.",
  now: "It stops now. Nothing was done that needs undoing.",
  after_step: "The running step goes to its end, then everything is undone.",
  will_undo: "It stops now, and what it has done is undone.",
};
