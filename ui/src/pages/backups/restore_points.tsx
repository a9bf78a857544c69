import { asApiError, get, request } from "../../api/http";
import type { StoredBackup } from "../../api/overview";
import type { Configured, Kept } from "../../api/types";
import { path } from "../../api/urls";
import type { KeptKind } from "../../changes/kept";
import { type Thing, urlOf } from "../../changes/things";
import { about, Query, useQuery } from "../../live/query";
import { clustered, session } from "../../live/session";
import { moment } from "../../text/units";
import { Actions, type Offered } from "../../widgets/actions";
import { Empty, Loaded, Notice, Waiting, When } from "../../widgets/basics";
import { type Column, Table } from "../../widgets/table";
import { backupAction, keptActions, shortName, useKept } from "../kept";
import { sizeColumn, storedActions } from "./stored";

interface Point {
  name: string;
  place: string;
  created_at: string;
  expires_at?: string;
  size?: number;
  actions: Offered[];
}

const columns: Column<Point>[] = [
  { title: "Name", value: ({ name }) => name },
  { title: "Created", value: (one) => moment(one.created_at) ?? 0, cell: (one) => <When time={one.created_at} /> },
  { title: "Where", value: ({ place }) => place },
  sizeColumn,
  { title: "Expires", cell: (one) => <When time={one.expires_at} />, minor: true },
];

function storedPoint(job: string, backup: StoredBackup, present?: Thing): Point {
  const notes = [
    backup.pinned && "pinned",
    backup.server && !backup.own && "from another server",
    !present && "matched by name",
  ];
  const place = [`Repository of ${backup.job}`, ...notes.filter(Boolean)].join(", ");
  return { ...backup, name: backup.id.slice(0, 8), place, actions: storedActions({ job, backup, present }) };
}

/** Each repository is read once. One that fails does not hide the others. */
async function readRepositories(thing: Thing): Promise<{ points: Point[]; problems: string[] }> {
  const answer = await request({ method: "GET", url: urlOf(thing) });
  const id = answer.headers.get("X-Troupe-ID");
  const { location, pool = "" } = (await answer.json()).metadata as { location: string; pool?: string };
  const present = { ...thing, member: clustered.value ? location : undefined };
  const hasName = (one: StoredBackup) => one.name === thing.name && one.project === thing.project && one.pool === pool;
  const jobs = await get<Configured[]>("/1.0/backup-jobs?recursion=1");
  const problems: string[] = [];
  const read = async (job: string) => {
    const all = await get<StoredBackup[]>(path`/1.0/backup-jobs/${job}/backups`).catch((problem) => {
      problems.push(`The backups of ${job} cannot be listed: ${asApiError(problem).message}`);
      return [];
    });
    return all
      .filter((one) => (one.resource_id ? one.resource_id === id : hasName(one)))
      .map((one) => storedPoint(job, one, one.resource_id ? present : undefined));
  };
  const readers = new Map(jobs.map(({ name, config }) => [config.repository, name]));
  return { points: (await Promise.all([...readers.values()].map(read))).flat(), problems };
}

/** The snapshots, archives and stored backups of an instance or volume. */
export function RestorePoints({ thing, mayRestore }: { thing: Thing; mayRestore: boolean }) {
  const isAdministrator = session.value?.rights === "all";
  const stored = useQuery(
    isAdministrator ? urlOf(thing) : undefined,
    () => new Query(async () => ({ metadata: await readRepositories(thing) }), about("backup-job")),
  );
  const pointsOf = (kind: KeptKind, all: Kept[] = []) =>
    all.map((one) => ({
      ...one,
      name: shortName(one),
      place: kind === "snapshots" ? "Snapshot in its pool" : "Archive on this server",
      actions: keptActions(
        { thing, kind, mayManage: kind === "backups", mayRestore: mayRestore && kind === "snapshots" },
        one,
      ),
    }));
  const snapshots = pointsOf("snapshots", useKept(thing, "snapshots").data);
  const problems = stored.error ? [stored.error.message] : (stored.data?.problems ?? []);
  const isComplete = stored.data?.problems.length === 0;
  return (
    <>
      <Actions of={[{ ...backupAction(thing), primary: true }]} />
      {problems.map((problem) => (
        <Notice key={problem} tone="bad">
          {problem}
        </Notice>
      ))}
      {isAdministrator && !stored.data && !stored.error && <Waiting text="Reading the repositories" />}
      {!isAdministrator && <Notice>Only administrators see what backup jobs have stored.</Notice>}
      <Loaded from={useKept(thing, "backups")}>
        {(archives) => (
          <Table<Point>
            label="Restore points"
            rows={[...snapshots, ...pointsOf("backups", archives), ...(stored.data?.points ?? [])]}
            columns={columns}
            keyOf={({ place, name }) => `${place}/${name}`}
            nameOf={({ name }) => name}
            firstOrder="-Created"
            actions={(one) => one.actions}
            empty={<Empty title={isComplete ? "No restore points yet" : "Nothing on this server"} />}
          />
        )}
      </Loaded>
    </>
  );
}
