import { useSignal } from "@preact/signals";
import { Plus } from "lucide-preact";
import type { Located, Resource, ResourceKind } from "../../api/types";
import { urlFor } from "../../api/urls";
import { nounOf, resourceThing } from "../../changes/resources";
import { allProjects } from "../../live/instances";
import { addressOf, childrenOf, mayChange, segmentOf, useResource } from "../../live/kinds";
import { deleteAction, renameAction } from "../../review/usual_actions";
import { fieldLabel, plural } from "../../text/names";
import { Actions, type Offered } from "../../widgets/actions";
import { Empty, Loaded } from "../../widgets/basics";
import { openDialog } from "../../widgets/dialog";
import { CheckField } from "../../widgets/fields";
import { UsedBy } from "../../widgets/links";
import { Page, type Tab, Tabs, useFollowRename } from "../../widgets/page";
import { href, project, scope } from "../../widgets/router";
import { type Column, Table } from "../../widgets/table";
import { OneProjectNotice, projectColumn } from "../columns";
import { CreateForm, EditForm } from "./forms";
import { viewOf } from "./views";

interface Props {
  at: Located;
  /** The resources that contain it, the outermost first. */
  parents?: Resource[];
}

const isManaged = (one: Resource) => one.managed !== false;
const tabTitle = (kind: ResourceKind) => fieldLabel(segmentOf(kind));

export function createAction({ at, parents = [] }: Props): Offered {
  const run = () => openDialog(viewOf(at.kind).createForm?.() ?? <CreateForm at={at} />);
  return mayChange("create", at, parents) && { label: `Create ${nounOf(at.kind)}`, icon: Plus, primary: true, run };
}

/** `then`: the page to open after a deletion. */
function actionsFor({ at, parents = [] }: Props, one: Resource, then?: string): Offered[] {
  const { actions, builtIn } = viewOf(at.kind);
  const thing = resourceThing(at);
  const may = (verb: "edit" | "delete") =>
    isManaged(one) && thing.name !== builtIn && mayChange(verb, at, [...parents, one]);
  return [
    ...(actions?.(one) ?? []),
    at.kind.renamable && may("edit") && renameAction(thing),
    may("delete") && deleteAction(thing, then),
  ];
}

/** Lists of names are spelled out. Other lists and maps are counted. */
function defaultColumn(field: string): Column<Resource> {
  const value = (one: Resource) => {
    const found = one[field] ?? "";
    if (typeof found !== "object") return typeof found === "number" ? found : String(found);
    const names = field !== "used_by" && Array.isArray(found) && found.some((each) => typeof each === "string");
    return names ? found.join(", ") : Object.keys(found).length;
  };
  return { title: fieldLabel(field), value, minor: true, look: field === "description" ? "wide" : undefined };
}

export function ResourceTable({ at, parents }: Props) {
  const { kind } = at;
  const { columns, hint, unmanaged, changes, allProjects: listsAll } = viewOf(kind);
  const wantsAll = scope.value === allProjects && kind.in_project && !kind.parent;
  const ofAll = wantsAll && listsAll;
  const projectOf = (one: Resource) => (ofAll ? String(one.project || "default") : at.project);
  const all = useSignal(false);
  const nameOf = (one: Resource) => String(one[kind.name_field]);
  const located = (one: Resource) => ({ ...at, project: projectOf(one), names: [...at.names, nameOf(one)] });
  const linked = (one: Resource) => (
    <a class="named" href={href(addressOf(located(one)), ofAll ? projectOf(one) : undefined)}>
      {nameOf(one)}
    </a>
  );
  const first: Column<Resource> = {
    title: fieldLabel(kind.name_field),
    value: nameOf,
    cell: (one) => (isManaged(one) ? linked(one) : nameOf(one)),
  };
  const others = columns ?? kind.columns.filter((each) => each !== kind.name_field).map(defaultColumn);
  return (
    <>
      {wantsAll && !listsAll && <OneProjectNotice />}
      {unmanaged && (
        <div class="toolbar">
          <CheckField label={unmanaged} of={all} />
        </div>
      )}
      <Loaded from={useResource<Resource[]>(ofAll ? { ...at, project: allProjects } : at, changes)}>
        {(rows) => (
          <Table
            label={plural(kind.title)}
            rows={rows.filter((one) => isManaged(one) || all.value)}
            keyOf={(one) => `${projectOf(one)}/${nameOf(one)}`}
            nameOf={nameOf}
            columns={[first, ...(ofAll ? [projectColumn] : []), ...others]}
            actions={(one) => actionsFor({ at: located(one), parents }, one)}
            empty={<Empty title={`No ${plural(nounOf(kind))}`}>{hint}</Empty>}
          />
        )}
      </Loaded>
    </>
  );
}

/** A list with its create button, for a tab of another page. */
export function ResourceList(props: Props) {
  return (
    <>
      <Actions of={[createAction(props)]} />
      <ResourceTable {...props} />
    </>
  );
}

/** Reads the resource, and follows it to its new address when it is renamed. */
function useFollowed(at: Located) {
  const { kind, names } = at;
  const { changes, inherited } = viewOf(kind);
  const owner = kind.in_project && !inherited ? at.project : undefined;
  useFollowRename(kind.event, names.at(-1) ?? "", owner, 2 * names.length - 1, urlFor(kind.url, names.slice(0, -1)));
  return useResource<Resource>(at, changes);
}

function Details({ at, parents = [] }: Props) {
  const { kind, names } = at;
  const { home, tabs, badge } = viewOf(kind);
  const query = useFollowed(at);
  const title = kind.parent ? `${tabTitle(kind)} of ${names.at(-2)}` : plural(kind.title);
  const within: [string[], string] = home ?? [addressOf({ kind, names: names.slice(0, -1) }), title];
  const afterDeletion = href(within[0], kind.type === "project" ? "default" : scope.value);
  const tabsOf = (one: Resource): Tab[] => {
    const mayEdit = mayChange("edit", at, [...parents, one]);
    const editor = (...only: string[]) => <EditForm at={at} query={query} mayEdit={mayEdit} only={only} />;
    const nested = (child: ResourceKind): Tab => [
      tabTitle(child),
      () => <ResourceList at={{ ...at, kind: child }} parents={[...parents, one]} />,
    ];
    const own: Tab[] = tabs?.(one, editor, names) ?? [["Configuration", () => editor()]];
    const children = childrenOf(kind.type).filter((child) => viewOf(child).fitsInto?.(one) ?? true);
    return [
      ...(isManaged(one) ? [...own, ...children.map(nested)] : []),
      "used_by" in one && ["Used by", () => <UsedBy urls={one.used_by as string[] | null} />],
    ];
  };
  return (
    <Page
      title={names.at(-1) ?? ""}
      within={within}
      beside={query.data && badge?.(query.data)}
      actions={query.data && actionsFor({ at, parents }, query.data, afterDeletion)}
    >
      <Loaded from={query}>{(one) => <Tabs at={addressOf(at)} of={tabsOf(one)} />}</Loaded>
    </Page>
  );
}

/** A nested resource needs its parent, whose entitlements may apply to it. */
function Below({ at, parents = [], child, parts }: Props & { child: ResourceKind; parts: string[] }) {
  return (
    <Loaded from={useFollowed(at)}>
      {(one) => <ResourcePage kind={child} parts={parts} names={at.names} parents={[...parents, one]} />}
    </Loaded>
  );
}

/** The pages of a kind. `parts`: the address after the kind's segment. `names`: those of the parents. */
export function ResourcePage(props: { kind: ResourceKind; parts: string[]; names?: string[]; parents?: Resource[] }) {
  const { kind, names = [], parents } = props;
  const [name, segment, ...rest] = props.parts;
  const at = { kind, names: name ? [...names, name] : names, project: project.value };
  const key = String(addressOf(at));
  if (!name)
    return (
      <Page key={key} title={plural(kind.title)} actions={[createAction({ at })]}>
        <ResourceTable at={at} />
      </Page>
    );
  const child = rest.length > 0 && childrenOf(kind.type).find((each) => segmentOf(each) === segment);
  if (child) return <Below key={key} at={at} parents={parents} child={child} parts={rest} />;
  return <Details key={key} at={at} parents={parents} />;
}
