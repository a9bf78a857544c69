import { signal } from "@preact/signals";
import { useEffect } from "preact/hooks";
import type { BackupStatus } from "../../api/overview";
import type { Instance, InstanceState } from "../../api/types";
import { withQuery } from "../../api/urls";
import { keyOf } from "../../live/instance_set";
import { scopeQuery, useBackupStatus, useMeasured } from "../../live/overview";
import { about, useLive } from "../../live/query";
import { stateOf } from "./facts";

// What the list needs of all its rows, and not only of those in sight: to sort by it, or to find an address.

const states = signal<ReadonlyMap<string, InstanceState | null>>(new Map());
const backups = signal<ReadonlyMap<string, BackupStatus>>(new Map());

export const knownState = (one: Instance) => stateOf(one) ?? states.value.get(keyOf(one)) ?? undefined;
export const backupStatusOf = (one: Instance) => backups.value.get(keyOf(one));

/** Reads what is wanted. The result changes whenever there is new data. */
export function useListData(project: string, wanted: { states: boolean; backups: boolean }): unknown[] {
  const url = wanted.states ? withQuery("/1.0/instances?recursion=2", scopeQuery(project)) : undefined;
  const whole = useMeasured(
    useLive<(Instance & { state: InstanceState | null })[]>(url, about("instance-state-changed")),
  ).data;
  const status = useBackupStatus(wanted.backups ? project : undefined).data;
  useEffect(() => {
    states.value = new Map(whole?.map((one) => [keyOf(one), one.state]));
    backups.value = new Map(status?.map((one) => [keyOf(one), one]));
  }, [whole, status]);
  return [states.value, backups.value];
}
