import { useSignal } from "@preact/signals";
import { Plus } from "lucide-preact";
import type { Config, Project } from "../api/types";
import { projectCreation } from "../changes/resources";
import { projectThing, urlOf } from "../changes/things";
import { ConfigEditor } from "../editors/config";
import { keysOf } from "../editors/keys";
import { Settings } from "../editors/settings";
import { about, usage, useLive } from "../live/query";
import { may, mayOnServer, withRights } from "../live/session";
import { ReviewDialog } from "../review/review";
import { deleteAction, renameAction } from "../review/usual_actions";
import { capital, size } from "../text/units";
import { Card, Empty, Facts, Loaded, Meter } from "../widgets/basics";
import { openDialog } from "../widgets/dialog";
import { TextField } from "../widgets/fields";
import { UsedBy } from "../widgets/links";
import { Page, Tabs, useFollowRename } from "../widgets/page";
import { go, href } from "../widgets/router";
import { Table } from "../widgets/table";
import { descriptionColumn, nameColumn, usedColumn } from "./columns";

const changes = about("project", "profile", "image", "network", "storage-volume", ...usage);
const usual = ["features.images", "features.profiles", "limits.instances", "limits.cpu", "limits.memory", "restricted"];

function CreateForm() {
  const [name, description, config] = [useSignal(""), useSignal(""), useSignal<Config>({})];
  const typed = name.value.trim();
  const jobs = typed ? [[projectCreation(typed, description.value, config.value)]] : "Give it a name.";
  return (
    <ReviewDialog
      title="Create project"
      verb="Create"
      jobs={jobs}
      onDone={(watched) => watched && go(href(["projects", typed]))}
    >
      <TextField label="Name" of={name} />
      <TextField label="Description" of={description} />
      <ConfigEditor of={config} keys={keysOf("project")} usual={usual} />
    </ReviewDialog>
  );
}

function actionsFor(one: Project, then?: string) {
  const [thing, own] = [projectThing(one.name), one.name !== "default"];
  return [
    { label: "Show its instances", run: () => go(href(["instances"], one.name)) },
    own && may("can_edit", "project", one) && renameAction(thing),
    own && may("can_delete", "project", one) && deleteAction(thing, then),
  ];
}

export function ProjectsPage() {
  const create = { label: "Create project", icon: Plus, primary: true, run: () => openDialog(<CreateForm />) };
  return (
    <Page title="Projects" actions={[mayOnServer("can_create_projects") && create]}>
      <Loaded from={useLive<Project[]>(withRights("/1.0/projects?recursion=1", "project"), changes)}>
        {(rows) => (
          <Table<Project>
            label="Projects"
            rows={rows}
            keyOf={({ name }) => name}
            columns={[
              nameColumn(({ name }) => ["projects", name]),
              descriptionColumn,
              {
                title: "Restricted",
                value: ({ config }) => (config.restricted === "true" ? "yes" : "no"),
                minor: true,
              },
              usedColumn,
            ]}
            actions={actionsFor}
            empty={<Empty title="No projects" />}
          />
        )}
      </Loaded>
    </Page>
  );
}

function Use({ name }: { name: string }) {
  const query = useLive<{ resources: Record<string, { Limit: number; Usage: number }> }>(
    urlOf(projectThing(name), "/state"),
    changes,
  );
  const row = ([what, { Limit, Usage }]: [string, { Limit: number; Usage: number }]) => {
    const format = what === "memory" || what === "disk" ? size : String;
    const text =
      Limit < 0 ? (
        `${format(Usage)}, no limit`
      ) : (
        <Meter label={what} used={Usage} total={Limit} text={`${format(Usage)} of ${format(Limit)}`} />
      );
    return [what === "cpu" ? "Processors" : capital(what.replace("-", " ")), text];
  };
  return (
    <Card title="What its instances and volumes may take">
      <Loaded from={query}>
        {({ resources }) => <Facts of={Object.fromEntries(Object.entries(resources).map(row))} />}
      </Loaded>
    </Card>
  );
}

export function ProjectPage({ name }: { name: string }) {
  const thing = projectThing(name);
  const query = useLive<Project>(withRights(thing.url, "project"), changes);
  useFollowRename("project", name, undefined);
  return (
    <Page
      title={name}
      within={["projects", "Projects"]}
      actions={query.data && actionsFor(query.data, href(["projects"], "default"))}
    >
      <Loaded from={query}>
        {(one) => (
          <Tabs
            at={["projects", name]}
            of={[
              ["Use", () => <Use name={name} />],
              [
                "Configuration",
                () => (
                  <Settings
                    thing={thing}
                    query={query}
                    keys={keysOf("project")}
                    usual={usual}
                    mayEdit={may("can_edit", "project", one)}
                  />
                ),
              ],
              ["Used by", () => <UsedBy urls={one.used_by} />],
            ]}
          />
        )}
      </Loaded>
    </Page>
  );
}
