import { Play } from "lucide-preact";
import type { JobResult, JobState, StoredBackup } from "../../api/overview";
import type { Configured } from "../../api/types";
import { path } from "../../api/urls";
import { type JobVerb, jobAction } from "../../changes/jobs";
import { about, useLive } from "../../live/query";
import { clustered } from "../../live/session";
import { propose } from "../../review/review";
import { moment } from "../../text/units";
import { Badge, Card, Empty, Facts, Loaded, When } from "../../widgets/basics";
import { type Column, Table } from "../../widgets/table";
import { BackupJobFields, ReplicationJobFields } from "../backups/job_fields";
import { scheduleText } from "../backups/schedule";
import { sizeColumn, storedActions } from "../backups/stored";
import { descriptionColumn } from "../columns";
import { defineView, type View } from "./view";

const useStates = (url: string) => useLive<JobState[]>(`${url}/state`, about("backup-job", "replication-job"));

function statusOf(states: JobState[]): string {
  if (states.some(({ run, verify, prune, drill }) => [run, verify, prune, drill].some(({ error }) => error)))
    return "failed";
  if (states.some(({ overdue }) => overdue)) return "overdue";
  return states.some(({ run }) => moment(run.succeeded_at)) ? "done" : "not run yet";
}

function LastResult({ url }: { url: string }) {
  const states = useStates(url).data;
  return states ? <Badge text={statusOf(states)} /> : null;
}

const resultOf = ({ ended_at, error }: JobResult) =>
  moment(ended_at) !== undefined && (error || <When time={ended_at} />);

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
          Verified: resultOf(state.verify),
          Pruned: resultOf(state.prune),
          "Last drill": resultOf(state.drill),
        }}
      />
    </Card>
  );
  return <Loaded from={useStates(url)}>{(states) => <div class="tiles">{states.map(tileOf)}</div>}</Loaded>;
}

const storedColumns: Column<StoredBackup>[] = [
  { title: "Name", value: ({ name }) => name },
  { title: "Created", value: (one) => Date.parse(one.created_at), cell: (one) => <When time={one.created_at} /> },
  { title: "Type", value: ({ type }) => (type === "custom" ? "volume" : type), minor: true },
  { title: "Project", value: ({ project }) => project, minor: true },
  sizeColumn,
  { title: "Pinned", value: ({ pinned }) => (pinned ? "yes" : ""), minor: true },
];

function Stored({ job }: { job: string }) {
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
          actions={(backup) => storedActions({ job, backup })}
          empty={<Empty title="The repository has no backups yet" />}
        />
      )}
    </Loaded>
  );
}

function jobView(type: "backup" | "replication", own: View<Configured>): View {
  const urlOf = (name: string) => `/1.0/${type}-jobs/${encodeURIComponent(name)}`;
  const action = (label: string, name: string, verb: JobVerb) => ({
    label,
    icon: verb === "run" ? Play : undefined,
    run: () => propose(label, [[jobAction(urlOf(name), name, verb)]]),
  });
  return defineView<Configured>({
    home: [["backups", `${type}-jobs`], "Backups"],
    ...own,
    columns: [
      {
        title: "Last run",
        cell: ({ name, config }) =>
          config.paused === "true" ? <Badge text="paused" /> : <LastResult url={urlOf(name)} />,
      },
      { title: "Schedule", value: ({ config }) => scheduleText(config.schedule), minor: true },
      {
        title: type === "backup" ? "Destination" : "Source",
        value: ({ config }) => config.repository ?? config["source.address"] ?? "",
        look: "code",
        minor: true,
      },
      descriptionColumn,
    ],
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
    actions: ({ name }) => [
      action("Run now", name, "run"),
      type === "backup" && action("Verify", name, "verify"),
      action("Run a drill", name, "drill"),
    ],
  });
}

export const backupJobView = jobView("backup", {
  hint: "A backup job stores instances and volumes in an encrypted repository, away from their pool.",
  initial: () => ({
    config: {
      schedule: "@daily",
      "keep.daily": "7",
      "keep.weekly": "4",
      "keep.monthly": "6",
      "verify.schedule": "@weekly",
    },
  }),
  incomplete: ({ config }) => {
    if (!config?.repository) return "Enter the location.";
    return config.password ? undefined : "Enter the same password twice.";
  },
  fields: { config: (of, whole) => <BackupJobFields of={of} isNew={!("created_at" in whole)} /> },
});
export const replicationJobView = jobView("replication", {
  hint: "A replication job keeps copies of another server's instances here.",
  initial: () => ({ config: { schedule: "@hourly" } }),
  fields: { config: (of) => <ReplicationJobFields of={of} /> },
});
