#pragma once

#include "actors/operations/operations.hpp"

namespace troupe {

namespace schema {
struct Cloud;
struct CloudInventory;
struct CloudPlan;
struct CloudPost;
struct LossForecast;
} // namespace schema
namespace cloud {
struct cloud_host;
}

struct view_cloud {
  using reply_type = message<schema::Cloud>;
};
/// Of this server. `disks`: block devices to describe beside the physical disks.
struct view_inventory {
  using reply_type = message<schema::CloudInventory>;
  std::vector<std::string> disks;
};
/// For any cluster: what would happen if these members, and those of the failure domain, failed.
struct view_loss {
  using reply_type = message<schema::LossForecast>;
  std::vector<std::string> members;
  std::string domain;
};
struct plan_cloud_change {
  using reply_type = message<schema::CloudPlan>;
  message<schema::CloudPost> request;
};
/// The repeat of a request whose job still runs gets that operation.
struct change_cloud {
  using reply_type = operation_record;
  envelope<schema::CloudPost> request;
};

/// The CLOUD actor: runs this member's share of Ceph and OVN, coordinates them if that is this member's turn, and runs
/// the jobs that change the cloud. It resumes them after a restart. Idle without a cloud.
caf::behavior cloud_actor(caf::event_based_actor* self, cloud::cloud_host& host);

} // namespace troupe
