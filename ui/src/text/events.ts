import type { FieldChange, Lifecycle } from "../api/types";
import { capital } from "./units";

export const eventTitle = ({ metadata }: Lifecycle) => capital(metadata.action.replaceAll("-", " "));

const valueText = (value: unknown) =>
  value === null ? "unset" : typeof value === "string" && value ? value : JSON.stringify(value);

/** "limits.memory 256MiB → 1GiB". */
export function changeText({ path, old, new: now }: FieldChange): string {
  return `${(path[0] === "config" ? path.slice(1) : path).join(" ")} ${valueText(old)} → ${valueText(now)}`;
}

export function eventDetails({ metadata: { action, context = {}, changes = [] } }: Lifecycle): string {
  if (context.from && context.to) return `${context.from} → ${context.to}`;
  if (changes.length > 0 && !/-(created|deleted)$/.test(action)) return changes.map(changeText).join(", ");
  return Object.entries(context)
    .map(([key, value]) => `${key.replaceAll("_", " ")}: ${value}`)
    .join(", ");
}

/** Whether a revert may be possible. Its plan has the last word. */
export function mayBeReverted({ metadata: { action, changes } }: Lifecycle): boolean {
  return (
    Boolean(changes?.length) || /^instance-(started|stopped|shutdown|paused|resumed)$|-(created|deleted)$/.test(action)
  );
}
