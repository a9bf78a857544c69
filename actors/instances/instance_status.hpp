#pragma once

#include "actors/records/instance_lifecycle.hpp"
#include "actors/records/instance_records.hpp"

// What the stored status of an instance means.

namespace troupe {

/// The `reason` of a VM that now runs on another server. It stays until the next start, and prevents automatic ones.
inline constexpr const char* migrated_reason = "migrated";

inline bool has_migrated(const status_record& status) { return view(status.view()->getReason()) == migrated_reason; }

/// Whether a stopped instance is to run again. No user has stopped it: the member's fence has, or it waits for a
/// restart by boot.autorestart. The lease actor starts it, here or on the member that takes it over.
inline bool has_gone_down(const status_record& status) { return status.view()->getGoneDown(); }

/// Whether it has no processes, or nobody knows.
constexpr bool is_down(instance_state state) {
  return state == instance_state::STOPPED || state == instance_state::ERROR;
}

/// Whether the last exit was neither a stop nor a clean shutdown.
bool has_crashed(schema::InstanceStatus::Reader status);

/// What a list shows in place of the plain state, when something needs attention.
struct status_summary {
  std::string_view code; // start-failed, restarting, crashed, unhealthy or needs-restart
  std::string text;      // such as "Crashed, exit 1"
};
std::optional<status_summary> summary_of(schema::InstanceStatus::Reader status);

/// The conditions as clients get them, which includes the summary.
message<schema::InstanceConditions> shown_conditions(schema::InstanceStatus::Reader status);

} // namespace troupe
