import type { ResourceKind } from "../../api/types";
import { bucketKeyView, bucketView } from "./buckets";
import { groupView, providerGroupView } from "./groups";
import { backupJobView, replicationJobView } from "./jobs";
import { aclView } from "./network_acls";
import { balancerView, forwardView, recordView } from "./network_lists";
import { peerView } from "./network_ovn";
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
  network_acl: aclView,
  network_address_set: { inherited: true },
  network_forward: forwardView,
  network_load_balancer: balancerView,
  network_peer: peerView,
  network_zone: { inherited: true, allProjects: true },
  network_zone_record: recordView,
  storage_pool: poolView,
  storage_bucket: bucketView,
  storage_bucket_key: bucketKeyView,
  backup_job: backupJobView,
  replication_job: replicationJobView,
  sink: sinkView,
  group: groupView,
  identity_provider_group: providerGroupView,
};

export const viewOf = ({ type }: ResourceKind): View => views[type] ?? {};
