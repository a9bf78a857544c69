import { useSignal } from "@preact/signals";
import { Plus } from "lucide-preact";
import type { Profile } from "../api/types";
import { profileCreation } from "../changes/resources";
import { profileThing, urlOf } from "../changes/things";
import { ConfigEditor } from "../editors/config";
import { DevicesEditor } from "../editors/devices";
import { Editor, part } from "../editors/editor";
import { keysOf } from "../editors/keys";
import { profileChanges, useProfiles } from "../live/lists";
import { useLive } from "../live/query";
import { may, mayInProject, withRights } from "../live/session";
import { ReviewDialog } from "../review/review";
import { deleteAction, renameAction } from "../review/usual_actions";
import { Empty, Loaded } from "../widgets/basics";
import { openDialog } from "../widgets/dialog";
import { TextField } from "../widgets/fields";
import { UsedBy } from "../widgets/links";
import { Page, Tabs, useFollowRename } from "../widgets/page";
import { go, href, project } from "../widgets/router";
import { Table } from "../widgets/table";
import { descriptionColumn, nameColumn, usedColumn } from "./columns";
import { usualInstanceKeys } from "./instances/settings";

function CreateForm() {
  const [name, description] = [useSignal(""), useSignal("")];
  const typed = name.value.trim();
  const jobs = typed ? [[profileCreation(project.value, typed, description.value)]] : "Give it a name.";
  return (
    <ReviewDialog
      title="Create profile"
      verb="Create"
      jobs={jobs}
      onDone={(watched) => watched && go(href(["profiles", typed]))}
    >
      <TextField label="Name" of={name} />
      <TextField label="Description" of={description} />
    </ReviewDialog>
  );
}

function actionsFor(profile: Profile, then?: string) {
  const [thing, own] = [profileThing(profile.name, project.value), profile.name !== "default"];
  return [
    own && may("can_edit", "profile", profile) && renameAction(thing),
    own && may("can_delete", "profile", profile) && deleteAction(thing, then),
  ];
}

export function ProfilesPage() {
  const create = { label: "Create profile", icon: Plus, primary: true, run: () => openDialog(<CreateForm />) };
  return (
    <Page title="Profiles" actions={[mayInProject("can_create_profiles", project.value) && create]}>
      <Loaded from={useProfiles(project.value)}>
        {(rows) => (
          <Table<Profile>
            label="Profiles"
            rows={rows}
            keyOf={({ name }) => name}
            columns={[
              nameColumn(({ name }) => ["profiles", name]),
              descriptionColumn,
              { title: "Devices", value: ({ devices }) => Object.keys(devices).join(", "), minor: true },
              usedColumn,
            ]}
            actions={actionsFor}
            empty={<Empty title="No profiles" />}
          />
        )}
      </Loaded>
    </Page>
  );
}

export function ProfilePage({ name }: { name: string }) {
  const thing = profileThing(name, project.value);
  const query = useLive<Profile>(withRights(urlOf(thing), "profile"), profileChanges);
  useFollowRename("profile", name, project.value);
  const editor = {
    thing,
    query,
    mayEdit: may("can_edit", "profile", query.data),
    writable: ({ description, config, devices }: Profile) => ({ description, config, devices }),
  };
  const keys = () => (
    <Editor {...editor}>
      {(draft) => (
        <>
          <TextField label="Description" of={part(draft, "description")} />
          <ConfigEditor of={part(draft, "config")} keys={keysOf("instance")} usual={usualInstanceKeys} />
        </>
      )}
    </Editor>
  );
  const devices = () => (
    <Editor {...editor}>{(draft) => <DevicesEditor of={part(draft, "devices")} project={project.value} />}</Editor>
  );
  return (
    <Page
      title={name}
      within={["profiles", "Profiles"]}
      actions={query.data && actionsFor(query.data, href(["profiles"]))}
    >
      <Loaded from={query}>
        {({ used_by }) => (
          <Tabs
            at={["profiles", name]}
            of={[
              ["Configuration", keys],
              ["Devices", devices],
              ["Used by", () => <UsedBy urls={used_by} />],
            ]}
          />
        )}
      </Loaded>
    </Page>
  );
}
