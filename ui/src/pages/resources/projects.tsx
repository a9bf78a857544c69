import type { Project } from "../../api/types";
import { path } from "../../api/urls";
import { ConfigEditor } from "../../editors/config";
import { keysOf } from "../../editors/keys";
import { about, usage, useLive } from "../../live/query";
import { capital, size } from "../../text/units";
import { Card, Facts, Loaded, Meter } from "../../widgets/basics";
import { go, href } from "../../widgets/router";
import { descriptionColumn, usedColumn } from "../columns";
import { ProjectForm, usualProjectKeys } from "./project_form";
import { defineView } from "./view";

const changes = ["profile", "image", "network", "storage-volume", ...usage];

function ProjectUsage({ name }: { name: string }) {
  const query = useLive<{ resources: Record<string, { Limit: number; Usage: number }> }>(
    path`/1.0/projects/${name}/state`,
    about("project", ...changes),
  );
  const row = ([what, { Limit, Usage }]: [string, { Limit: number; Usage: number }]) => {
    const format = what === "memory" || what === "disk" ? size : String;
    const text =
      Limit < 0 ? (
        `${format(Usage)}, no limit`
      ) : (
        <Meter label={what} used={Usage} total={Limit} text={`${format(Usage)} of ${format(Limit)}`} />
      );
    return [what === "cpu" ? "CPUs" : capital(what.replace("-", " ")), text];
  };
  return (
    <Card title="Usage and limits">
      <Loaded from={query}>
        {({ resources }) => <Facts of={Object.fromEntries(Object.entries(resources).map(row))} />}
      </Loaded>
    </Card>
  );
}

export const projectView = defineView<Project>({
  columns: [
    descriptionColumn,
    { title: "Restricted", value: ({ config }) => (config.restricted === "true" ? "yes" : "no"), minor: true },
    usedColumn,
  ],
  fields: { config: (of) => <ConfigEditor of={of} keys={keysOf("project")} usual={usualProjectKeys} /> },
  tabs: ({ name }, editor) => [
    ["Usage", () => <ProjectUsage name={name} />],
    ["Configuration", () => editor()],
  ],
  actions: ({ name }) => [{ label: "Show instances", run: () => go(href(["instances"], name)) }],
  builtIn: "default",
  createForm: () => <ProjectForm />,
  changes,
});
