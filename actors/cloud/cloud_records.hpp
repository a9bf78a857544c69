#pragma once

#include "actors/messaging/commit.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/records/members.hpp"
#include "backends/cloud/cloud_model.hpp"

#include <nlohmann/json_fwd.hpp>

// The records of table::cloud, whose schemas are in messages/cloud.capnp:
//
//   spec       CloudSpec
//   secrets    CloudSecrets
//   job        CloudJob, while an operation changes the cloud
//   member/ID  CloudMember
//   status/ID  CloudMemberStatus, which only that member writes
namespace troupe::cloud {

inline constexpr const char *spec_key = "spec", *secrets_key = "secrets", *job_key = "job";
inline constexpr std::string_view status_prefix = "status/";
std::string assignment_key(member_id id);
std::string status_key(member_id id);

// The names that MicroCloud gives to its pools and networks.
inline constexpr const char *local_pool = "local", *ceph_pool = "remote", *cephfs_pool = "remote-fs";
inline constexpr const char *uplink_network = "UPLINK", *default_network = "default", *fan_network = "troupefan0";

inline constexpr warning_kind service_down{"Cloud service is not running", schema::Warning::Severity::HIGH};
inline constexpr warning_kind change_stuck{"Cloud change is not complete", schema::Warning::Severity::MODERATE};
inline constexpr warning_kind upgrade_stuck{"Cloud upgrade cannot begin", schema::Warning::Severity::MODERATE};

std::optional<cloud_spec> find_spec(const snapshot& records);
std::optional<job_record> find_job(const snapshot& records);
/// In the order of the members' ids.
assignments all_assignments(const snapshot& records);
std::optional<assignment> find_assignment(const snapshot& records, member_id id);
member_status status_of(const snapshot& records, member_id id);
/// Of this server. `own.id` is 0 if it has no assignment.
std::optional<share> own_share(const snapshot& records, const state_dir& dir);
/// The member's name, or the one that it had.
std::string name_of(const snapshot& records, const assignment& member);

/// Also after a `cloud start` that has started the services, and then failed.
bool is_in_service(const cloud_spec& spec, const assignments& members);
/// False for a member that is shut out, even if the heartbeats have not yet marked it offline.
bool is_online(const snapshot& records, member_id id);

std::string name_of(cloud_state state);

write put_record(const cloud_spec& spec);
write put_record(const cloud_secrets& secrets);
write put_record(const job_record& job);
write put_record(const assignment& member);
write put_status(member_id id, const member_status& status);

/// `json` is that of the schema.
change_request request_from(const nlohmann::json& json);
inventory inventory_from(const nlohmann::json& json);
nlohmann::json json_of(const inventory& has);
nlohmann::json json_of(const cloud_setup& setup);
nlohmann::json json_of(const change_request& request);

message<schema::Event> cloud_event(header head, std::string_view action, const config_map& context = {});

/// The spec and the assignments while they are changed.
struct cloud_edit {
  const snapshot& records;
  cloud_spec spec;
  assignments members;
  std::vector<std::pair<std::string, config_map>> events = {}; // committed only if a record changes

  /// Null: it has no assignment.
  assignment* find(member_id id);
};
/// Fails if another member has replaced that job, as it may while the job's member is offline.
outcome<void> check_is_current_job(const snapshot& records, const std::string& operation);
/// Commits the difference. A changed assignment gets a new revision. `head.parent`, if set, must be the current job.
/// fault::not_found: there is no cloud. Blocks.
outcome<void> edit_cloud(const services& with, const header& head, const std::function<void(cloud_edit&)>& edit);

} // namespace troupe::cloud
