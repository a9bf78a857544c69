import { useSignal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import { useEffect } from "preact/hooks";
import type { Instance } from "../../api/types";
import { inProject, path } from "../../api/urls";
import { power } from "../../changes/instances";
import { instanceThing } from "../../changes/things";
import { useInstance } from "../../live/instances";
import type { Query } from "../../live/query";
import { session } from "../../live/session";
import { follows } from "../../live/stream";
import { propose } from "../../review/review";
import { statusWord } from "../../text/filter";
import { ActionButton, Actions, present } from "../../widgets/actions";
import { Badge, Empty, Loaded, Notice } from "../../widgets/basics";
import { hasDialog } from "../../widgets/dialog";
import { targetOf } from "../../widgets/links";
import { Page, type Tab, Tabs, useFollowRename } from "../../widgets/page";
import { href, project as shownProject } from "../../widgets/router";
import { KeptOperations, OperationCard, subjectOf, tasks } from "../activity/operations";
import { Events, ofInstance } from "../activity/timeline";
import { RestorePoints } from "../backups/restore_points";
import { SnapshotList } from "../kept";
import { NetworkDoctor } from "../network_doctor";
import { actionsFor, mayDo, offspringActions } from "./actions";
import { DisplayTab } from "./display";
import { isMachine, isUp, runs, shownStatus } from "./facts";
import { FilesTab } from "./files";
import { LogsTab } from "./logs";
import { Overview } from "./overview";
import { InstanceSettings } from "./settings";
import { TextTab } from "./terminal";

function tabsOf(instance: Instance, query: Query<Instance>): Tab[] {
  const [{ name, project }, thing] = [instance, instanceThing(instance)];
  const can = (entitlement: string) => mayDo(entitlement, instance);
  const starts = present(actionsFor(instance)).filter(({ label }) => label === "Start" || label === "Resume");
  const down = (
    <Empty title={`${name} is ${statusWord(instance.status).toLowerCase()}`}>
      <Actions of={starts} />
    </Empty>
  );
  const whileUp = (content: ComponentChildren) => () =>
    runs(instance) || instance.status === "Stopping" ? content : down;
  const snapshots = {
    mayManage: can("can_manage_snapshots"),
    mayRestore: can("can_edit"),
    withMemory: isMachine(instance) && isUp(instance),
  };
  return [
    ["Overview", () => <Overview instance={instance} />],
    can("can_exec") && ["Terminal", whileUp(<TextTab instance={instance} kind="shell" />)],
    can("can_access_console") && ["Console", whileUp(<TextTab instance={instance} kind="console" />)],
    can("can_access_console") && isMachine(instance) && ["Screen", whileUp(<DisplayTab instance={instance} />)],
    ["Configuration", () => <InstanceSettings instance={instance} query={query} shows="keys" />],
    ["Devices", () => <InstanceSettings instance={instance} query={query} shows="devices" />],
    [
      "Snapshots",
      () => <SnapshotList thing={thing} {...snapshots} more={(one) => offspringActions(project, `${name}/${one}`)} />,
    ],
    can("can_manage_backups") && ["Backups", () => <RestorePoints thing={thing} mayRestore={can("can_edit")} />],
    can("can_access_files") && ["Files", () => <FilesTab instance={instance} />],
    ["Logs", () => <LogsTab instance={instance} />],
    session.value?.rights === "all" && [
      "Network doctor",
      whileUp(<NetworkDoctor url={inProject(path`/1.0/instances/${name}/network-doctor`, project)} />),
    ],
    follows(project) && ["Timeline", () => <Events choice={ofInstance(project, name)} named={false} />],
    ["Operations", () => <KeptOperations project={project} entity={`instance/${project}/${name}`} />],
  ];
}

/** What anybody has asked of the instance, while it takes its time. */
function AtWork({ name, project }: { name: string; project: string }) {
  const own = tasks().filter((one) => {
    const target = targetOf(subjectOf(one) ?? "");
    return target.kind === "instance" && target.name === name && target.project === project;
  });
  return (
    <>
      {!hasDialog() &&
        own.map((one) => (
          <div key={one.id} class="late">
            <OperationCard operation={one} />
          </div>
        ))}
    </>
  );
}

const slowStopMilliseconds = 30_000;

function SlowStop({ instance }: { instance: Instance }) {
  const late = useSignal(false);
  useEffect(() => {
    const timer = setTimeout(() => {
      late.value = true;
    }, slowStopMilliseconds);
    return () => clearTimeout(timer);
  }, []);
  const force = {
    label: "Force stop",
    danger: true,
    run: () => propose("Force stop", [[power(instance, "stop", true)]], { danger: true }),
  };
  return late.value ? (
    <Notice tone="busy">
      <p>The guest has not shut down yet. Its console may say what it waits for.</p>
      <ActionButton action={force} />
    </Notice>
  ) : null;
}

export function InstancePage({ name }: { name: string }) {
  const project = shownProject.value;
  const query = useInstance(project, name);
  useFollowRename("instance", name, project);
  const instance = query.data;
  const gone = query.error?.status === 404;
  return (
    <Page
      title={name}
      within={["instances", "Instances"]}
      beside={instance && <Badge text={shownStatus(instance)} />}
      actions={instance && actionsFor(instance, href(["instances"]))}
      buttons={2}
    >
      {instance?.status === "Stopping" && mayDo("can_update_state", instance) && <SlowStop instance={instance} />}
      {gone ? (
        <>
          <Notice>There is no instance of this name in project {project}.</Notice>
          {follows(project) && <Events choice={ofInstance(project, name)} named={false} />}
        </>
      ) : (
        <Loaded from={query}>{(one) => <Tabs at={["instances", name]} of={tabsOf(one, query)} />}</Loaded>
      )}
      <AtWork name={name} project={project} />
    </Page>
  );
}
