import { createContext } from "preact";
import type { Config } from "../api/types";
import type { Plans } from "./plans";

/** The arguments of these steps hold the config of the new resource, as the server has completed it. */
const creatingSteps = ["network.make", "pool.create"];

export function plannedConfigOf(plans: Plans = []): Config | undefined {
  const steps = plans.flat().flatMap((plan) => plan?.steps ?? []);
  return steps.find(({ kind }) => creatingSteps.includes(kind))?.args;
}

/** For the inputs of a form: the config of the resource that it would create, while a current plan has one. */
export const PlannedConfig = createContext<Config | undefined>(undefined);
