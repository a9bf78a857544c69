import { Box, Monitor } from "lucide-preact";
import type { Instance, InstanceState } from "../../api/types";
import { type Measure, measures, rates } from "../../live/figures";
import { keyOf } from "../../live/instance_set";
import { tagsOf } from "../../text/filter";
import { bytesOf } from "../../text/units";

export const isMachine = ({ type }: { type: string }) => type === "virtual-machine";
export const typeText = (one: { type: string }) => (isMachine(one) ? "Virtual machine" : "Container");
export const runs = ({ status }: Instance) => status === "Running" || status === "Ready";
export const isUp = (instance: Instance) => runs(instance) || instance.status === "Frozen";

export function TypeIcon({ of }: { of: { type: string } }) {
  return isMachine(of) ? <Monitor class="faint" /> : <Box class="faint" />;
}

export const measuresOf = (instance: Instance): Measure[] =>
  (isUp(instance) && measures.value.get(keyOf(instance))) || [];
export const stateOf = (instance: Instance) => measuresOf(instance).at(-1)?.state;

export const cardsOf = (state: InstanceState | undefined) =>
  Object.entries(state?.network ?? {}).filter(([, card]) => card.type !== "loopback");

export function addressesOf(state: InstanceState | undefined, family: "inet" | "inet6"): string[] {
  const all = cardsOf(state).flatMap(([, card]) => card.addresses);
  return all.filter((each) => each.family === family && each.scope === "global").map(({ address }) => address);
}

/** In cores. */
export const processorUse = (all: Measure[]) => rates(all, ({ state }) => state.cpu.usage / 1e9);

export const rootDisk = (devices: Instance["devices"]) =>
  Object.entries(devices).find(([, { type, path }]) => type === "disk" && path === "/");

/** The server's summary, such as "Crashed, exit 1", takes the place of the plain status. */
export const shownStatus = ({ status, conditions }: Instance) => conditions?.summary_text || status;

export const memoryLimit = (instance: Instance) =>
  bytesOf(instance.expanded_config["limits.memory"] ?? (isMachine(instance) ? "1GiB" : ""));

export function Tags({ of }: { of: Instance }) {
  return (
    <>
      {tagsOf(of).map((tag) => (
        <span key={tag} class="chip">
          {tag}
        </span>
      ))}
    </>
  );
}
