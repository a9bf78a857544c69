import type { Profile } from "../../api/types";
import { ConfigEditor } from "../../editors/config";
import { DevicesEditor } from "../../editors/devices";
import { keysOf } from "../../editors/keys";
import { project } from "../../widgets/router";
import { descriptionColumn, usedColumn } from "../columns";
import { usualInstanceKeys } from "../instances/settings";
import { defineView } from "./view";

export const profileView = defineView<Profile>({
  columns: [
    descriptionColumn,
    { title: "Devices", value: ({ devices }) => Object.keys(devices).join(", "), minor: true },
    usedColumn,
  ],
  fields: {
    config: (of) => <ConfigEditor of={of} keys={keysOf("instance")} usual={usualInstanceKeys} />,
    devices: (of) => <DevicesEditor of={of} project={project.value} />,
  },
  createFields: ["description"],
  tabs: (_, editor) => [
    ["Configuration", () => editor("description", "config")],
    ["Devices", () => editor("devices")],
  ],
  builtIn: "default",
  allProjects: true,
});
