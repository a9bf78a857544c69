import { useSignal } from "@preact/signals";
import type { Instance } from "../../api/types";
import { writableInstance } from "../../changes/instances";
import { instanceThing } from "../../changes/things";
import { ConfigEditor } from "../../editors/config";
import { DevicesEditor } from "../../editors/devices";
import { Editor, part } from "../../editors/editor";
import { keysOf } from "../../editors/keys";
import { useYaml } from "../../editors/use_yaml";
import { useProfiles } from "../../live/lists";
import type { Query } from "../../live/query";
import { Actions } from "../../widgets/actions";
import { ManyField, TextField } from "../../widgets/fields";
import { mayDo } from "./actions";
import { dailyAction } from "./daily_forms";

export const usualInstanceKeys = ["limits.cpu", "limits.memory", "boot.autostart", "snapshots.schedule"];

function ExpandedYaml({ instance }: { instance: Instance }) {
  const text = useYaml()?.toYaml({ config: instance.expanded_config, devices: instance.expanded_devices });
  return <pre class="expanded">{text}</pre>;
}

function Expanded({ instance }: { instance: Instance }) {
  const open = useSignal(false);
  return (
    <details
      onToggle={(event) => {
        open.value = event.currentTarget.open;
      }}
    >
      <summary>With the profiles, as the server applies it</summary>
      {open.value && <ExpandedYaml instance={instance} />}
    </details>
  );
}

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
  const sources = (names: string[], field: "config" | "devices") =>
    Object.fromEntries(names.flatMap((name) => Object.keys(given([name], field)).map((key) => [key, name])));
  const jobs = (["disk", "size", "port", "nic"] as const).map((job) => dailyAction(job, instance));
  return (
    <>
      {shows === "devices" && mayDo("can_edit", instance) && <Actions of={jobs} buttons={4} />}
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
              sources={sources(draft.value.profiles, "devices")}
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
                sources={sources(draft.value.profiles, "config")}
                usual={usualInstanceKeys}
              />
            </>
          )
        }
      </Editor>
      <Expanded instance={instance} />
    </>
  );
}
