#pragma once

#include "actors/records/records.hpp"

namespace troupe {

// The IDs and versions of resources. table::resource_ids has them beside the records, in both directions, and the store
// keeps them up to date (actors/store/id_upkeep.hpp).

/// The format of cluster.mdb that all members need for IDs, the trash and the records of documents.
inline constexpr uint32_t ids_format = 17;
/// The store assigns IDs once this record exists. Its value is `ids_complete` once the older resources have theirs.
inline constexpr const char *ids_state_key = "state", *ids_complete = "complete";

struct versioned_id {
  std::string id; // empty: there is no such resource, or it has no ID yet
  uint64_t version = 0;

  static versioned_id parse(std::string_view bytes);
};

/// Whether all resources have IDs. They have none in a cluster with members of an older format.
bool has_ids(const snapshot& records);
/// fault::unsupported unless that is so. `feature` begins the message.
outcome<void> check_has_ids(const snapshot& records, const std::string& feature);

std::string id_key(const record_key& of);
inline std::string key_of_id(std::string_view id) { return "id/" + std::string{id}; }

versioned_id id_of_record(const snapshot& records, const record_key& of);
std::optional<record_key> record_with_id(const snapshot& records, std::string_view id);

/// In a batch that creates the resource, this asks for that ID. It gets a new one if another resource has it.
write put_id(const record_key& of, const versioned_id& it);
write put_place_of_id(const record_key& of, std::string_view id);

/// fault::precondition unless the subject has the demanded ID and version.
outcome<void> check_demands(const snapshot& records, const request_demands& demands);
std::shared_ptr<const header> without_demands(const std::shared_ptr<const header>& head);

std::string server_id(const store& db);
std::string event_log_id(const store& db);

/// For a resource that comes back without its version. The new one is above all that it can have had.
inline versioned_id continued_id(const std::string& id) { return {id, static_cast<uint64_t>(now_ns() / 1'000'000)}; }

} // namespace troupe
