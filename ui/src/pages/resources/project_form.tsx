import { useSignal } from "@preact/signals";
import type { Config, Devices } from "../../api/types";
import type { Change } from "../../changes/change";
import { resourceCreation, resourceThing } from "../../changes/resources";
import { update } from "../../changes/things";
import { ConfigEditor } from "../../editors/config";
import { keysOf } from "../../editors/keys";
import { locate } from "../../live/kinds";
import { useNetworks, usePools, useProfiles } from "../../live/lists";
import { ReviewDialog } from "../../review/review";
import { bound, firstUnlessChosen, SelectField, TextField } from "../../widgets/fields";
import { go, href } from "../../widgets/router";
import { rootDisk } from "../instances/facts";

export const usualProjectKeys = [
  "features.images",
  "features.profiles",
  "limits.instances",
  "limits.cpu",
  "limits.memory",
  "restricted",
];

/** The server turns these on unless the request names them. */
const features = ["features.images", "features.profiles", "features.storage.volumes", "features.storage.buckets"];
const allFeatures = (value: string): Config => Object.fromEntries(features.map((key) => [key, value]));

function profileFilling(project: string, pool: string, network: string): Change {
  const devices: Devices = {
    root: { type: "disk", path: "/", pool },
    ...(network && { eth0: { type: "nic", name: "eth0", network } }),
  };
  const empty = { description: `Default profile of project ${project}`, config: {}, devices: {} };
  const change = update(resourceThing(locate("profile", project, "default")), empty, { ...empty, devices });
  return {
    ...change,
    title: `Set up project ${project}`,
    unplanned: `Its instances use pool ${pool}, ${network ? `and network ${network}` : "without a network"}.`,
  };
}

export function ProjectForm() {
  const [name, description, config] = [useSignal(""), useSignal(""), useSignal(allFeatures("true"))];
  const usual = useProfiles("default").data?.find((one) => one.name === "default")?.devices ?? {};
  const pools = (usePools("default").data ?? []).map((one) => one.name);
  const hasOwnNetworks = config.value["features.networks"] === "true";
  const networks = (useNetworks("default").data ?? [])
    .filter(({ managed }) => managed && !hasOwnNetworks)
    .map((one) => one.name);
  const preferring = (all: string[], first?: string) =>
    all.toSorted((a, b) => Number(b === first) - Number(a === first));
  const pool = firstUnlessChosen(useSignal(""), preferring(pools, rootDisk(usual)?.[1].pool));
  const network = firstUnlessChosen(useSignal("?"), [
    ...preferring(networks, Object.values(usual).find((one) => one.network)?.network),
    "",
  ]);
  const keys = bound(config.value, (changed) => {
    config.value = { ...allFeatures("false"), ...changed };
  });
  const [typed, hasProfiles] = [name.value.trim(), config.value["features.profiles"] === "true"];
  const job = [
    resourceCreation(locate("project"), { name: typed, description: description.value, config: config.value }),
    ...(hasProfiles && pool.value ? [profileFilling(typed, pool.value, network.value)] : []),
  ];
  return (
    <ReviewDialog
      title="Create project"
      verb="Create"
      jobs={typed ? [job] : "Enter the name."}
      onDone={(watched) => watched && go(href(["projects", typed]))}
    >
      <TextField label="Name" of={name} />
      <TextField label="Description" of={description} />
      {hasProfiles && (
        <div class="row">
          <SelectField label="Pool of its instances" of={pool} options={pools} />
          <SelectField label="Network of its instances" of={network} options={[...networks, ["", "None"]]} />
        </div>
      )}
      <ConfigEditor of={keys} keys={keysOf("project")} usual={usualProjectKeys} />
    </ReviewDialog>
  );
}
