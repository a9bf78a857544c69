import type { Instance } from "../../api/types";
import { Notice } from "../../widgets/basics";

function crashOf({ status, conditions }: Instance): string | undefined {
  const last = status === "Stopped" ? conditions?.last_exit : undefined;
  if (!last) return undefined;
  if (last.cause === "exit" && last.status !== 0) return `Its init process exited with status ${last.status}.`;
  if (last.cause === "signal") return last.signal ? `It was killed by signal ${last.signal}.` : "It was killed.";
  return { oom: "It ran out of memory.", panic: "Its kernel panicked.", unknown: "It ended unexpectedly." }[last.cause];
}

/** The conditions of a guest that need attention. */
export function ConditionNotices({ instance }: { instance: Instance }) {
  const { health, health_message, oom_kills = 0, pending_restart = [] } = instance.conditions ?? {};
  const crash = crashOf(instance);
  return (
    <>
      {crash && <Notice tone="bad">{crash}</Notice>}
      {health === "unhealthy" && <Notice tone="bad">Unhealthy: {health_message}</Notice>}
      {oom_kills > 0 && <Notice tone="bad">Processes killed for lack of memory since its start: {oom_kills}</Notice>}
      {pending_restart.length > 0 && (
        <Notice>These keys take effect at its next start: {pending_restart.join(", ")}</Notice>
      )}
    </>
  );
}
