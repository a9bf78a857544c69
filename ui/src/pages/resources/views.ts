import type { ResourceKind } from "../../api/types";
import { groupView, providerGroupView } from "./groups";
import { networkView } from "./networks";
import { poolView } from "./pools";
import { profileView } from "./profiles";
import { projectView } from "./projects";
import { sinkView } from "./sinks";
import type { View } from "./view";

// A kind needs no entry here.
const views: Record<string, View> = {
  project: projectView,
  profile: profileView,
  network: networkView,
  storage_pool: poolView,
  sink: sinkView,
  group: groupView,
  identity_provider_group: providerGroupView,
};

export const viewOf = ({ type }: ResourceKind): View => views[type] ?? {};
