import { useSignal } from "@preact/signals";
import { Columns3, Plus } from "lucide-preact";
import { useMemo } from "preact/hooks";
import type { Instance } from "../../api/types";
import { useFigures } from "../../live/figures";
import { keyOf } from "../../live/instance_set";
import { allProjects, useInstances } from "../../live/instances";
import { clustered, mayInProject } from "../../live/session";
import { instanceFilter } from "../../text/filter";
import { count } from "../../text/units";
import { ActionButton, Actions, Popup } from "../../widgets/actions";
import { Empty, Loaded } from "../../widgets/basics";
import { bound, ManyField, SearchBox, Segments } from "../../widgets/fields";
import { Page } from "../../widgets/page";
import { go, href, parameter, project, scope, setParameter } from "../../widgets/router";
import { saved } from "../../widgets/saved";
import { Table } from "../../widgets/table";
import { actionsFor, actionsForMany } from "./actions";
import { instanceColumns, usualColumns } from "./columns";
import { isUp } from "./facts";
import { SetUpNotice } from "./set_up";

const chosenColumns = saved("instances.columns", usualColumns);
// A browser may have stored the title that the CPU column has in the last release.
if (chosenColumns.value !== usualColumns)
  chosenColumns.value = chosenColumns.value.map((title) => title.replace(/^Processor$/, "CPU"));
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

function Figures({ of }: { of: { value: Instance[] } }) {
  useFigures({ instances: of.value.filter(isUp).map(({ project, name }) => ({ project, name })) });
  return null;
}

function Instances({ all }: { all: Instance[] }) {
  const [sought, status] = [parameter("q"), parameter("status")];
  const rows = useMemo(
    () => all.filter(instanceFilter(`${sought} ${status && `status:${status}`}`)),
    [all, sought, status],
  );
  const selected = useSignal<ReadonlySet<string>>(new Set());
  const inSight = useSignal<Instance[]>([]);
  const chosen = rows.filter((one) => selected.value.has(keyOf(one)));
  const offered = columnsOnOffer();
  return (
    <>
      <div class="toolbar">
        <SearchBox
          label="Filter instances"
          placeholder="Filter: web  type:vm  user.team=blue"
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
      <Figures of={inSight} />
      <Table
        label="Instances"
        rows={rows}
        columns={offered.filter(({ title }, at) => at === 0 || chosenColumns.value.includes(title))}
        keyOf={keyOf}
        nameOf={({ name }) => name}
        order={order}
        selected={selected}
        actions={actionsFor}
        onShown={(shown) => {
          inSight.value = shown;
        }}
        empty={<Empty title="No instance matches the filter" />}
      />
      {chosen.length > 0 && (
        <section class="save-bar" aria-label="Selected instances">
          <span>{chosen.length} selected</span>
          <Actions of={actionsForMany(chosen)} buttons={7} />
        </section>
      )}
    </>
  );
}

export function InstancesPage() {
  const instances = useInstances(scope.value);
  const create = mayInProject("can_create_instances", project.value) && createAction;
  const none = (
    <Empty title="No instances yet">
      <p>Containers and virtual machines appear here as soon as they are created.</p>
      {create && <ActionButton action={{ ...create, label: "Create the first instance" }} />}
    </Empty>
  );
  return (
    <Page title="Instances" actions={[create]}>
      {instances.data?.length === 0 && <SetUpNotice />}
      <Loaded from={instances}>{(all) => (all.length === 0 ? none : <Instances all={all} />)}</Loaded>
    </Page>
  );
}
