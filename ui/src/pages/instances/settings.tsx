import type { Instance } from "../../api/types";
import { writableInstance } from "../../changes/instances";
import { instanceThing } from "../../changes/things";
import { ConfigEditor } from "../../editors/config";
import { DevicesEditor } from "../../editors/devices";
import { Editor, part } from "../../editors/editor";
import { keysOf } from "../../editors/keys";
import { useProfiles } from "../../live/lists";
import type { Query } from "../../live/query";
import { ManyField, TextField } from "../../widgets/fields";
import { mayDo } from "./actions";

export const usualInstanceKeys = ["limits.cpu", "limits.memory", "boot.autostart", "snapshots.schedule"];

/** Both tabs edit one draft. */
export function InstanceSettings({
  instance,
  query,
  shows,
}: {
  instance: Instance;
  query: Query<Instance>;
  shows: "keys" | "devices";
}) {
  const profiles = useProfiles(instance.project).data ?? [];
  const given = (names: string[], field: "config" | "devices") =>
    Object.assign({}, ...names.map((name) => profiles.find((one) => one.name === name)?.[field]));
  return (
    <Editor
      thing={instanceThing(instance)}
      query={query}
      writable={writableInstance}
      mayEdit={mayDo("can_edit", instance)}
    >
      {(draft) =>
        shows === "devices" ? (
          <DevicesEditor
            of={part(draft, "devices")}
            inherited={given(draft.value.profiles, "devices")}
            project={instance.project}
          />
        ) : (
          <>
            <TextField label="Description" of={part(draft, "description")} />
            <ManyField
              label="Profiles"
              of={part(draft, "profiles")}
              options={profiles.map(({ name }) => name)}
              help={`In this order: ${draft.value.profiles.join(", ") || "none"}`}
            />
            <ConfigEditor
              of={part(draft, "config")}
              keys={keysOf("instance")}
              inherited={given(draft.value.profiles, "config")}
              usual={usualInstanceKeys}
            />
          </>
        )
      }
    </Editor>
  );
}
