#pragma once

#include "actors/config/project_keys.hpp"
#include "actors/records/members.hpp"
#include "actors/records/names.hpp"
#include "actors/records/project_homes.hpp"
#include "messages/rights.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>

namespace troupe {

/// The groups of members that may have the project's instances; empty: all.
inline std::vector<std::string> allowed_groups(const snapshot& records, const std::string& project) {
  auto config = project_config(records, project);
  return words_of(is_true(get(config, "restricted")) ? get(config, "restricted.cluster.groups") : "");
}

/// Empty: the member is allowed.
inline std::string refusal_by_groups(const member_facts& member, const std::vector<std::string>& allowed) {
  auto groups = member.record.read([](auto m) { return to_vector(m.getGroups()); });
  if (allowed.empty() ||
      std::find_first_of(groups.begin(), groups.end(), allowed.begin(), allowed.end()) != groups.end())
    return {};
  return "is in none of the project's groups (restricted.cluster.groups)";
}

/// Whether the project lets that caller put something on a member of his choice.
inline outcome<void> check_may_target(const snapshot& records, const principal& who, const std::string& project) {
  auto config = project_config(records, project);
  if (!is_true(get(config, "restricted")) || project_value_of(config, "restricted.cluster.target") == "allow" ||
      who.may("can_edit", the_server()))
    return {};
  return fail(fault::forbidden, "The project does not allow choosing a cluster member (restricted.cluster.target)");
}

} // namespace troupe
