import { useSignal } from "@preact/signals";
import { Columns3, Plus } from "lucide-preact";
import { Fragment } from "preact";
import { useMemo } from "preact/hooks";
import type { Instance } from "../../api/types";
import { useFigures } from "../../live/figures";
import { keyOf } from "../../live/instance_set";
import { allProjects, useInstances } from "../../live/instances";
import { clustered, mayInProject } from "../../live/session";
import { instanceFilter, seeksAddress, statusWord, tagsOf } from "../../text/filter";
import { byText, count } from "../../text/units";
import { ActionButton, Actions, Popup } from "../../widgets/actions";
import { Empty, Loaded } from "../../widgets/basics";
import { bound, ManyField, type Option, SearchBox, Segments, Select } from "../../widgets/fields";
import { Page } from "../../widgets/page";
import { go, href, parameter, project, scope, setParameter } from "../../widgets/router";
import { saved } from "../../widgets/saved";
import { Table } from "../../widgets/table";
import { actionsFor, actionsForMany } from "./actions";
import { instanceColumns, measuredColumns, usualColumns } from "./columns";
import { addressesOf, isUp } from "./facts";
import { knownState, useListData } from "./list_data";
import { SetUpNotice } from "./set_up";

const chosenColumns = saved("instances.columns", usualColumns);
// A browser may have stored the title that the CPU column has in the last release.
if (chosenColumns.value !== usualColumns)
  chosenColumns.value = chosenColumns.value.map((title) => title.replace(/^Processor$/, "CPU"));
const grouping = saved<string>("instances.grouping", "");
const order = saved<string>("instances.order", "Name");

export const createAction = {
  label: "Create instance",
  icon: Plus,
  primary: true,
  run: () => go(href(["create"], project.value)),
};

function columnsOnOffer() {
  const pointless = [scope.value !== allProjects && "Project", !clustered.value && "Member"];
  return instanceColumns.filter(({ title }) => !pointless.includes(title));
}

const groupings: Record<string, (one: Instance) => string[]> = {
  tag: (one) => (tagsOf(one).length > 0 ? tagsOf(one) : ["Without a tag"]),
  status: (one) => [statusWord(one.status)],
  project: (one) => [one.project],
  member: (one) => [one.location],
};

function groupsOf(rows: Instance[], by: string): [string, Instance[]][] {
  const groups = new Map<string, Instance[]>();
  for (const one of rows)
    for (const name of groupings[by]?.(one) ?? [""])
      groups
        .set(name, groups.get(name) ?? [])
        .get(name)
        ?.push(one);
  return [...groups].sort(([a], [b]) => byText(a, b));
}

function Figures({ of, groups }: { of: { value: Record<string, Instance[]> }; groups: string[] }) {
  useFigures({
    instances: groups
      .flatMap((name) => of.value[name] ?? [])
      .filter(isUp)
      .map(({ project, name }) => ({ project, name })),
  });
  return null;
}

function Instances({ all }: { all: Instance[] }) {
  const [sought, status] = [parameter("q"), parameter("status")];
  const wantsStates = seeksAddress(sought) || measuredColumns.test(order.value) || chosenColumns.value.includes("Disk");
  const data = useListData(scope.value, {
    states: wantsStates,
    backups: chosenColumns.value.includes("Last snapshot"),
  });
  const addresses = (one: Instance) =>
    (["inet", "inet6"] as const).flatMap((family) => addressesOf(knownState(one), family));
  const rows = useMemo(
    () => all.filter(instanceFilter(`${sought} ${status && `status:${status}`}`, addresses)),
    [all, sought, status, ...data],
  );
  const groups = useMemo(() => groupsOf(rows, grouping.value), [rows, grouping.value]);
  const selected = useSignal<ReadonlySet<string>>(new Set());
  const inSight = useSignal<Record<string, Instance[]>>({});
  const chosen = rows.filter((one) => selected.value.has(keyOf(one)));
  const offered = columnsOnOffer();
  return (
    <>
      <div class="toolbar">
        <SearchBox
          label="Filter instances"
          placeholder="Filter: web  tag:shop  type:vm  10.0.0."
          of={bound(sought, (text) => setParameter("q", text))}
        />
        <Segments
          label="Status"
          of={bound(status, (text) => setParameter("status", text))}
          options={[
            ["", "All"],
            ["running", "Running"],
            ["stopped", "Stopped"],
          ]}
        />
        <Select
          aria-label="Grouping"
          class="minor"
          of={grouping}
          options={[
            ["", "No groups"],
            ...["tag", "status", "project", ...(clustered.value ? ["member"] : [])].map(
              (each): Option => [each, `By ${each}`],
            ),
          ]}
        />
        <span class="faint count" role="status">
          {rows.length < all.length && `${rows.length} of `}
          {count(all.length, "instance")}
        </span>
        <span class="minor">
          <Popup
            label="Columns"
            face={
              <>
                <Columns3 /> Columns
              </>
            }
          >
            {() => (
              <ManyField
                label="Shown columns"
                of={chosenColumns}
                options={instanceColumns.slice(1).map(({ title }) => title)}
              />
            )}
          </Popup>
        </span>
      </div>
      <Figures of={inSight} groups={groups.map(([name]) => name)} />
      {rows.length === 0 && <Empty title="No instance matches the filter" />}
      {groups.map(([group, members]) => (
        <Fragment key={group}>
          {group && (
            <h2>
              {group} <span class="faint">{members.length}</span>
            </h2>
          )}
          <Table
            label={group ? `Instances: ${group}` : "Instances"}
            rows={members}
            columns={offered.filter(({ title }, at) => at === 0 || chosenColumns.value.includes(title))}
            keyOf={keyOf}
            nameOf={({ name }) => name}
            order={order}
            selected={selected}
            actions={actionsFor}
            onShown={(shown) => {
              inSight.value = { ...inSight.peek(), [group]: shown };
            }}
            empty={null}
          />
        </Fragment>
      ))}
      {chosen.length > 0 && (
        <section class="save-bar" aria-label="Selected instances">
          <span>{chosen.length} selected</span>
          <Actions of={actionsForMany(chosen)} buttons={7} />
        </section>
      )}
    </>
  );
}

export function NoInstances() {
  return (
    <Empty title="No instances yet">
      <p>Containers and virtual machines appear here as soon as they are created.</p>
      {mayInProject("can_create_instances", project.value) && (
        <ActionButton action={{ ...createAction, label: "Create the first instance" }} />
      )}
    </Empty>
  );
}

export function InstancesPage() {
  const instances = useInstances(scope.value);
  return (
    <Page title="Instances" actions={[mayInProject("can_create_instances", project.value) && createAction]}>
      {instances.data?.length === 0 && <SetUpNotice />}
      <Loaded from={instances}>{(all) => (all.length === 0 ? <NoInstances /> : <Instances all={all} />)}</Loaded>
    </Page>
  );
}
