import { useSignal } from "@preact/signals";
import type { Instance } from "../../api/types";
import { bound, type Option, SelectField, TextField, type Value } from "../../widgets/fields";
import { EditDialog } from "../instances/edit_dialog";

const schedules: [string, string][] = [
  ["", "Never"],
  ["@hourly", "Every hour"],
  ["@daily", "Every day"],
  ["@weekly", "Every week"],
  ["@monthly", "Every month"],
];
const lifetimes: Option[] = [
  ["", "Forever"],
  ["1d", "A day"],
  ["1w", "A week"],
  ["1m", "A month"],
  ["1y", "A year"],
];
const cron = "cron";

export const scheduleText = (schedule = "") => schedules.find(([value]) => value === schedule)?.[1] ?? schedule;

export function ScheduleField({ label, of }: { label: string; of: Value<string> }) {
  const custom = useSignal(scheduleText(of.value) === of.value);
  const choice = bound(custom.value ? cron : of.value, (value) => {
    custom.value = value === cron;
    if (!custom.value) of.value = value;
  });
  return (
    <>
      <SelectField label={label} of={choice} options={[...schedules, [cron, "At other times…"]]} />
      {custom.value && <TextField label="Cron expression" of={of} placeholder="30 2 * * 1-5" />}
    </>
  );
}

export function SnapshotScheduleForm({ of }: { of: Instance }) {
  const [schedule, expiry] = [
    useSignal(of.expanded_config["snapshots.schedule"] ?? ""),
    useSignal(of.expanded_config["snapshots.expiry"] ?? ""),
  ];
  const edit = (now: Instance) => {
    const isInherited = !now.config["snapshots.schedule"] && Boolean(now.expanded_config["snapshots.schedule"]);
    return {
      config: {
        "snapshots.schedule": schedule.value.trim() || (isInherited ? "@never" : ""),
        "snapshots.expiry": expiry.value,
      },
    };
  };
  return (
    <EditDialog of={of} title={`Snapshot schedule of ${of.name}`} edit={edit}>
      <ScheduleField label="Take a snapshot" of={schedule} />
      <SelectField label="Keep each for" of={expiry} options={lifetimes} />
    </EditDialog>
  );
}
