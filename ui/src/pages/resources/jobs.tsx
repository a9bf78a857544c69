import { useSignal } from "@preact/signals";
import { History, Play } from "lucide-preact";
import type { JobState, StoredBackup } from "../../api/overview";
import type { Config, Configured } from "../../api/types";
import { path } from "../../api/urls";
import { withoutEmpty } from "../../changes/differences";
import { jobAction, storedBackupRestore } from "../../changes/jobs";
import { ConfigEditor } from "../../editors/config";
import { keysFor } from "../../editors/keys";
import { locate } from "../../live/kinds";
import { about, useLive } from "../../live/query";
import { clustered } from "../../live/session";
import { propose, ReviewDialog } from "../../review/review";
import { moment } from "../../text/units";
import { Badge, Card, Empty, Facts, Loaded, When } from "../../widgets/basics";
import { openDialog } from "../../widgets/dialog";
import { bound, TextField, type Value } from "../../widgets/fields";
import { type Column, Table } from "../../widgets/table";
import { ScheduleField, scheduleText } from "../backups/schedule";
import { descriptionColumn } from "../columns";
import { defineView, type View } from "./view";

const useStates = (url: string) => useLive<JobState[]>(`${url}/state`, about("backup-job", "replication-job"));

function statusOf(states: JobState[]): string {
  if (states.some(({ run }) => run.error)) return "failed";
  if (states.some(({ overdue }) => overdue)) return "overdue";
  return states.some(({ run }) => moment(run.succeeded_at)) ? "done" : "not run yet";
}

function LastResult({ url }: { url: string }) {
  const states = useStates(url).data;
  return states ? <Badge text={statusOf(states)} /> : null;
}

function Results({ url }: { url: string }) {
  const tileOf = (state: JobState) => (
    <Card
      key={state.location}
      title={clustered.value ? `On ${state.location}` : "Last run"}
      tools={<Badge text={statusOf([state])} />}
    >
      <Facts
        of={{
          "Last success": <When time={state.run.succeeded_at} never="never" />,
          Error: state.run.error,
          "Next run": <When time={state.next_run_at} never="not scheduled" />,
          Verified:
            moment(state.verify.ended_at) !== undefined &&
            (state.verify.error || <When time={state.verify.ended_at} />),
        }}
      />
    </Card>
  );
  return <Loaded from={useStates(url)}>{(states) => <div class="tiles">{states.map(tileOf)}</div>}</Loaded>;
}

function RestoreForm({ job, backup }: { job: string; backup: StoredBackup }) {
  const name = useSignal(`${backup.name}-restored`);
  const jobs = name.value.trim() ? [[storedBackupRestore(job, backup, name.value.trim())]] : "Enter the name.";
  return (
    <ReviewDialog title={`Restore ${backup.name}`} verb="Restore" jobs={jobs}>
      <TextField label="Name" of={name} />
    </ReviewDialog>
  );
}

const storedColumns: Column<StoredBackup>[] = [
  { title: "Name", value: ({ name }) => name },
  { title: "Created", value: (one) => Date.parse(one.created_at), cell: (one) => <When time={one.created_at} /> },
  { title: "Type", value: ({ type }) => (type === "custom" ? "volume" : type), minor: true },
  { title: "Project", value: ({ project }) => project, minor: true },
];

function Stored({ job }: { job: string }) {
  const actions = (backup: StoredBackup) => [
    !["server", "unreadable"].includes(backup.type) && {
      label: "Restore",
      icon: History,
      run: () => openDialog(<RestoreForm job={job} backup={backup} />),
    },
  ];
  return (
    <Loaded from={useLive<StoredBackup[]>(path`/1.0/backup-jobs/${job}/backups?recursion=1`, about("backup-job"))}>
      {(rows) => (
        <Table
          label="Stored backups"
          rows={rows}
          columns={storedColumns}
          keyOf={({ id }) => id}
          nameOf={({ name }) => name}
          firstOrder="-Created"
          actions={actions}
          empty={<Empty title="The repository has no backups yet" />}
        />
      )}
    </Loaded>
  );
}

function JobConfig({ type, of, usual }: { type: string; of: Value<Config>; usual: string[] }) {
  const { schedule = "", ...others } = of.value;
  const write = (config: Config) => {
    of.value = withoutEmpty(config);
  };
  return (
    <>
      <ScheduleField label="Run" of={bound(schedule, (value) => write({ ...others, schedule: value }))} />
      <ConfigEditor
        of={bound(others, (config) => write({ schedule, ...config }))}
        keys={keysFor(locate(type).kind, "").filter(({ name }) => name !== "schedule")}
        usual={usual}
      />
    </>
  );
}

function jobView(type: "backup" | "replication", hint: string, usual: string[]): View {
  const urlOf = (name: string) => `/1.0/${type}-jobs/${encodeURIComponent(name)}`;
  const action = (label: string, name: string, verb: "run" | "verify") => ({
    label,
    icon: verb === "run" ? Play : undefined,
    run: () => propose(label, [[jobAction(urlOf(name), name, verb)]]),
  });
  return defineView<Configured>({
    home: [["backups", `${type}-jobs`], "Backups"],
    hint,
    columns: [
      {
        title: "Last run",
        cell: ({ name, config }) =>
          config.paused === "true" ? <Badge text="paused" /> : <LastResult url={urlOf(name)} />,
      },
      { title: "Schedule", value: ({ config }) => scheduleText(config.schedule), minor: true },
      { title: "Destination", value: ({ config }) => config[usual[0] ?? ""] ?? "", look: "code", minor: true },
      descriptionColumn,
    ],
    fields: { config: (of) => <JobConfig type={`${type}_job`} of={of} usual={usual} /> },
    tabs: ({ name }, editor) => [
      [
        "Status",
        () => (
          <>
            <Results url={urlOf(name)} />
            {type === "backup" && <Stored job={name} />}
          </>
        ),
      ],
      ["Configuration", () => editor()],
    ],
    actions: ({ name }) => [action("Run now", name, "run"), type === "backup" && action("Verify", name, "verify")],
  });
}

export const backupJobView = jobView(
  "backup",
  "A backup job stores instances and volumes in an encrypted repository, away from their pool.",
  ["repository", "password", "instances", "keep.daily"],
);
export const replicationJobView = jobView(
  "replication",
  "A replication job keeps copies of instances on another server.",
  ["server", "instances"],
);
