import { useSignal } from "@preact/signals";
import { CloudDownload, Download, Play, RefreshCw, Tag, Trash2, Upload } from "lucide-preact";
import type { Image } from "../../api/types";
import { aliasCreation, imageDownload, imageRefresh, imageUpload } from "../../changes/images";
import { aliasThing, deletion, imageThing, urlOf } from "../../changes/things";
import { ConfigEditor } from "../../editors/config";
import { Editor, part } from "../../editors/editor";
import { useImages, useProfiles } from "../../live/lists";
import { about, useLive } from "../../live/query";
import { may, mayInProject, withRights } from "../../live/session";
import { propose, ReviewDialog } from "../../review/review";
import { askName, deleteAction, renameAction } from "../../review/usual_actions";
import { size } from "../../text/units";
import type { Offered } from "../../widgets/actions";
import { Card, Empty, Facts, Loaded, When } from "../../widgets/basics";
import { openDialog } from "../../widgets/dialog";
import { download } from "../../widgets/download";
import { CheckField, FileField, ManyField, TextField } from "../../widgets/fields";
import { Page, Tabs } from "../../widgets/page";
import { go, href, project } from "../../widgets/router";
import { type Column, Table } from "../../widgets/table";
import { OneProjectNotice } from "../columns";
import { TypeIcon, typeText } from "../instances/facts";
import { useCatalog } from "./catalog";
import { imageName } from "./names";

const thingOf = ({ fingerprint }: Image) => imageThing(fingerprint, project.value);

function DownloadForm() {
  const [alias, follows] = [useSignal(""), useSignal(true)];
  const { fields, chosen } = useCatalog(project.value, true);
  const jobs = chosen
    ? [[imageDownload(project.value, chosen, alias.value.trim(), follows.value)]]
    : "Choose an image.";
  return (
    <ReviewDialog title="Download an image" verb="Download" jobs={jobs}>
      {fields}
      <TextField label="Alias" of={alias} help="The image's name on this server. Optional." />
      <CheckField label="Update automatically" of={follows} />
    </ReviewDialog>
  );
}

function UploadForm() {
  const [file, rootfs] = [useSignal<File | undefined>(undefined), useSignal<File | undefined>(undefined)];
  const machine = /\.(qcow2|img)$/i.test(rootfs.value?.name ?? "");
  return (
    <ReviewDialog
      title="Upload an image"
      verb="Upload"
      jobs={file.value ? [[imageUpload(project.value, file.value, rootfs.value, machine)]] : "Choose the image's file."}
    >
      <FileField label="Image, or its metadata" of={file} />
      <FileField
        label="Root file system or disk"
        of={rootfs}
        help="Only for a split image. A disk file's name ends in .qcow2 or .img."
      />
    </ReviewDialog>
  );
}

function actionsFor(image: Image, then?: string): Offered[] {
  const [thing, here] = [thingOf(image), project.value];
  const naming = {
    title: `Add an alias to ${thing.name}`,
    verb: "Add",
    label: "Alias",
    change: (name: string) => aliasCreation(here, name, image.fingerprint),
  };
  return [
    mayInProject("can_create_instances", here) && {
      label: "Create instance",
      icon: Play,
      run: () => go(href(["create"], here, { image: image.fingerprint })),
    },
    mayInProject("can_create_image_aliases", here) && { label: "Add alias", icon: Tag, run: () => askName(naming) },
    Boolean(image.update_source) &&
      may("can_edit", "image", image) && {
        label: "Update",
        icon: RefreshCw,
        run: () => propose("Update", [[imageRefresh(thing)]]),
      },
    { label: "Export", icon: Download, run: () => download(urlOf(thing, "/export")) },
    may("can_delete", "image", image) && deleteAction(thing, then),
  ];
}

const columns: Column<Image>[] = [
  {
    title: "Name",
    value: imageName,
    cell: (one) => (
      <a class="named" href={href(["images", one.fingerprint])}>
        <TypeIcon of={one} />
        {imageName(one)}
      </a>
    ),
  },
  { title: "Description", value: ({ properties }) => properties.description ?? "", minor: true, look: "wide" },
  { title: "Type", value: typeText, minor: true },
  { title: "Fingerprint", value: ({ fingerprint }) => fingerprint.slice(0, 12), look: "code", minor: true },
  { title: "Size", value: (one) => one.size, cell: (one) => size(one.size), look: "number" },
  {
    title: "Added",
    value: (one) => Date.parse(one.uploaded_at),
    cell: (one) => <When time={one.uploaded_at} />,
    minor: true,
  },
];

export function ImagesPage() {
  const images = useImages(project.value);
  const selected = useSignal<ReadonlySet<string>>(new Set());
  const chosen = (images.data ?? []).filter(({ fingerprint }) => selected.value.has(fingerprint));
  const mayAdd = mayInProject("can_create_images", project.value);
  const actions = [
    chosen.length > 0 && {
      label: `Delete ${chosen.length}`,
      icon: Trash2,
      danger: true,
      run: () =>
        propose(
          "Delete",
          chosen.map((one) => [deletion(thingOf(one))]),
          { danger: true },
        ),
    },
    mayAdd && { label: "Upload", icon: Upload, run: () => openDialog(<UploadForm />) },
    mayAdd && { label: "Download", icon: CloudDownload, primary: true, run: () => openDialog(<DownloadForm />) },
  ];
  const none = (
    <Empty title="No images yet">An image is also downloaded automatically when an instance is created from it.</Empty>
  );
  return (
    <Page title="Images" actions={actions}>
      <OneProjectNotice />
      <Loaded from={images}>
        {(rows) => (
          <Table
            label="Images"
            rows={rows}
            keyOf={({ fingerprint }) => fingerprint}
            nameOf={imageName}
            columns={columns}
            selected={selected}
            actions={actionsFor}
            empty={none}
          />
        )}
      </Loaded>
    </Page>
  );
}

function Overview({ image }: { image: Image }) {
  const aliasActions = ({ name }: { name: string }) => [
    mayInProject("can_edit_image_aliases", project.value) && renameAction(aliasThing(name, project.value)),
    mayInProject("can_delete_image_aliases", project.value) && deleteAction(aliasThing(name, project.value)),
  ];
  return (
    <>
      <Card title="General">
        <Facts
          of={{
            Description: image.properties.description,
            Type: `${typeText(image)}, ${image.architecture}`,
            Size: size(image.size),
            From: image.update_source ? `${image.update_source.alias} at ${image.update_source.server}` : "",
            Retention: image.cached ? "Cached while it is in use" : "Until it is deleted",
            Added: <When time={image.uploaded_at} />,
            Fingerprint: <code>{image.fingerprint}</code>,
          }}
        />
      </Card>
      <Table
        label="Aliases"
        rows={image.aliases}
        keyOf={({ name }) => name}
        columns={[{ title: "Alias", value: ({ name }) => name }]}
        actions={aliasActions}
        empty={<Empty title="No aliases" />}
      />
    </>
  );
}

export function ImagePage({ fingerprint }: { fingerprint: string }) {
  const thing = imageThing(fingerprint, project.value);
  const query = useLive<Image>(withRights(urlOf(thing), "image"), about("image"));
  const profiles = (useProfiles(project.value).data ?? []).map(({ name }) => name);
  const writable = (one: Image) => ({
    public: one.public,
    auto_update: one.auto_update,
    expires_at: one.expires_at,
    profiles: one.profiles,
    properties: one.properties,
  });
  const settings = () => (
    <Editor thing={thing} query={query} writable={writable} mayEdit={may("can_edit", "image", query.data)}>
      {(draft) => (
        <>
          <CheckField label="Public" help="Untrusted clients can download the image." of={part(draft, "public")} />
          <CheckField label="Update automatically" of={part(draft, "auto_update")} />
          <ManyField label="Default profiles of new instances" of={part(draft, "profiles")} options={profiles} />
          <ConfigEditor of={part(draft, "properties")} keys={[]} />
        </>
      )}
    </Editor>
  );
  return (
    <Page
      title={query.data ? imageName(query.data) : thing.name}
      within={["images", "Images"]}
      actions={query.data && actionsFor(query.data, href(["images"]))}
      buttons={2}
    >
      <Loaded from={query}>
        {(one) => (
          <Tabs
            at={["images", fingerprint]}
            of={[
              ["Overview", () => <Overview image={one} />],
              ["Configuration", settings],
            ]}
          />
        )}
      </Loaded>
    </Page>
  );
}
