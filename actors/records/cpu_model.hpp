#pragma once

#include "actors/records/members.hpp"

namespace troupe {

// A cluster group can have a common CPU model: the features that all its members have. A VM that may be live-migrated
// boots with only those. Each member of such a group reports its features in its own record.

inline constexpr const char* cpu_model_key = "instances.vm.cpu.model";
/// What a member reports that cannot run VMs, or whose QEMU lists no features.
inline constexpr const char* no_cpu_features = "none";

/// The member's groups that have a common model.
std::vector<std::string> groups_with_cpu_model(const snapshot& records, const member_facts& member);

struct common_cpu {
  std::vector<std::string> features; // sorted; empty: no member has reported any
  std::vector<std::string> awaited;  // the members that are online and have not reported yet
};
/// Of all members of these groups.
common_cpu common_cpu_of(const snapshot& records, const std::vector<std::string>& groups);

/// The features for a VM that boots on this server; empty: all of the host's. `unavailable`: a member's are awaited.
outcome<std::vector<std::string>> cpu_features_here(const snapshot& records);

} // namespace troupe
