import { Copy, MoveRight, Plug, Plus } from "lucide-preact";
import type { Volume } from "../../api/types";
import { urlOf, volumeThing } from "../../changes/things";
import { ConfigEditor } from "../../editors/config";
import { Editor, part } from "../../editors/editor";
import { keysOf } from "../../editors/keys";
import { allProjects } from "../../live/instances";
import { poolChanges, usePools, useVolumes } from "../../live/lists";
import { useLive } from "../../live/query";
import { clustered, may, mayInProject, withRights } from "../../live/session";
import { deleteAction, renameAction } from "../../review/usual_actions";
import { bytesOf, sizeText } from "../../text/units";
import type { Offered } from "../../widgets/actions";
import { Badge, Empty, Loaded } from "../../widgets/basics";
import { openDialog } from "../../widgets/dialog";
import { TextField } from "../../widgets/fields";
import { UsedBy } from "../../widgets/links";
import { Page, Tabs, useFollowRename } from "../../widgets/page";
import { href, parameter, project, scope } from "../../widgets/router";
import { type Column, Table } from "../../widgets/table";
import { RestorePoints } from "../backups/restore_points";
import { descriptionColumn, projectColumn, usedColumn } from "../columns";
import { exportAction, SnapshotList } from "../kept";
import { AttachForm, CopyForm, CreateForm, MoveForm } from "./volume_forms";

const kinds: Record<string, string> = { filesystem: "File system", block: "Disk", iso: "ISO image" };
const usual = ["size", "snapshots.schedule"];
const thingOf = ({ pool, name, location, project: owner }: Volume) =>
  volumeThing(pool, name, owner ?? project.value, location);
const mayDo = (entitlement: string, volume: Volume) => may(entitlement, "storage_volume", volume);

function actionsFor(volume: Volume, then?: string): Offered[] {
  const [thing, mayEdit] = [thingOf(volume), mayDo("can_edit", volume)];
  return [
    { label: "Attach", icon: Plug, run: () => openDialog(<AttachForm volume={volume} />) },
    mayInProject("can_create_storage_volumes", project.value) && {
      label: "Copy",
      icon: Copy,
      run: () => openDialog(<CopyForm volume={volume} thing={thing} />),
    },
    mayEdit && { label: "Move", icon: MoveRight, run: () => openDialog(<MoveForm volume={volume} thing={thing} />) },
    volume.content_type !== "iso" && mayDo("can_manage_backups", volume) && exportAction(thing),
    mayEdit && renameAction(thing),
    mayDo("can_delete", volume) && deleteAction(thing, then),
  ];
}

const columns: Column<Volume>[] = [
  {
    title: "Name",
    value: ({ name }) => name,
    cell: (one) => (
      <a
        class="named"
        href={href(["volumes", one.pool, one.name], scope.value === allProjects ? one.project : project.value, {
          member: thingOf(one).member,
        })}
      >
        {one.name}
      </a>
    ),
  },
  { title: "Kind", value: (one) => kinds[one.content_type] ?? one.content_type },
  { title: "Pool", value: (one) => (clustered.value ? `${one.pool} on ${one.location}` : one.pool), minor: true },
  {
    title: "Size",
    value: ({ config }) => bytesOf(config.size) ?? 0,
    cell: ({ config }) => sizeText(config.size),
    minor: true,
  },
  descriptionColumn,
  { ...usedColumn, minor: true },
];

export function VolumesPage() {
  const ofAll = scope.value === allProjects;
  const create = { label: "Create volume", icon: Plus, primary: true, run: () => openDialog(<CreateForm />) };
  const none = (
    <Empty title="No volumes yet">A volume holds files, a disk or an ISO image, and belongs to no instance.</Empty>
  );
  return (
    <Page title="Volumes" actions={[mayInProject("can_create_storage_volumes", project.value) && create]}>
      <Loaded from={useVolumes(scope.value)}>
        {(rows) => (
          <Table
            label="Volumes"
            rows={rows}
            keyOf={(one) => urlOf(thingOf(one))}
            nameOf={({ name }) => name}
            columns={ofAll ? columns.toSpliced(1, 0, projectColumn) : columns}
            actions={(one) => (ofAll && one.project !== project.value ? [] : actionsFor(one))}
            empty={none}
          />
        )}
      </Loaded>
    </Page>
  );
}

export function VolumePage({ pool, name }: { pool: string; name: string }) {
  const thing = volumeThing(pool, name, project.value, parameter("member"));
  const query = useLive<Volume>(withRights(urlOf(thing), "storage_volume"), poolChanges);
  const driver = usePools(project.value).data?.find((one) => one.name === pool)?.driver;
  useFollowRename("storage-volume", name, undefined, 2);
  const writable = ({ description, config }: Volume) => ({ description, config });
  const settings = (one: Volume) => (
    <Editor thing={thing} query={query} writable={writable} mayEdit={mayDo("can_edit", one)}>
      {(draft) => (
        <>
          <TextField label="Description" of={part(draft, "description")} />
          <ConfigEditor of={part(draft, "config")} keys={keysOf(`storage-${driver}`, "volume-conf")} usual={usual} />
        </>
      )}
    </Editor>
  );
  const beside = query.data && <Badge text={`${kinds[query.data.content_type]} in ${pool}`} />;
  return (
    <Page
      title={name}
      within={["volumes", "Volumes"]}
      beside={beside}
      actions={query.data && actionsFor(query.data, href(["volumes"]))}
      buttons={2}
    >
      <Loaded from={query}>
        {(one) => (
          <Tabs
            at={["volumes", pool, name]}
            keep={{ member: thing.member }}
            of={[
              ["Configuration", () => settings(one)],
              one.content_type !== "iso" && [
                "Snapshots",
                () => (
                  <SnapshotList
                    thing={thing}
                    mayManage={mayDo("can_manage_snapshots", one)}
                    mayRestore={mayDo("can_edit", one)}
                  />
                ),
              ],
              one.content_type !== "iso" &&
                mayDo("can_manage_backups", one) && [
                  "Backups",
                  () => <RestorePoints thing={thing} mayRestore={mayDo("can_edit", one)} />,
                ],
              ["Used by", () => <UsedBy urls={one.used_by} />],
            ]}
          />
        )}
      </Loaded>
    </Page>
  );
}
