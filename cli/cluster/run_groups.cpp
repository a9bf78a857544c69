#include "cli/cluster/kinds.hpp"
#include "cli/cluster/runs.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>

namespace troupe {

using nlohmann::json;

namespace {

/// Groups and roles are lists of names in a member, and change in the same ways.
struct name_list {
  const char *field, *argument, *lacks;
};
constexpr name_list groups_of_member{"groups", "GROUPS", " is not in the group "};
constexpr name_list roles_of_member{"roles", "ROLES", " does not have the role "};

json typed_names(const name_list& of, const invocation& call) { return split_nonempty(call.text(of.argument), ','); }

outcome<void> add_names(const name_list& of, const resource& member, const invocation& call) {
  return change_resource(member, [&](json& writable) -> outcome<void> {
    auto& names = writable[of.field];
    for (auto& name : typed_names(of, call))
      if (std::find(names.begin(), names.end(), name) == names.end()) names.push_back(name);
    return {};
  });
}

outcome<void> remove_names(const name_list& of, const resource& member, const invocation& call) {
  return change_resource(member, [&](json& writable) -> outcome<void> {
    auto& names = writable[of.field];
    for (auto& name : typed_names(of, call)) {
      auto at = std::find(names.begin(), names.end(), name);
      if (at == names.end()) return fail(fault::not_found, member.name + of.lacks + name.get<std::string>());
      names.erase(at);
    }
    return {};
  });
}

} // namespace

outcome<void> create_member_group(const resource& group, const invocation& call) {
  return create_typed(group, call, {{"name", group.name}});
}

outcome<void> add_to_groups(const resource& member, const invocation& call) {
  return add_names(groups_of_member, member, call);
}

outcome<void> remove_from_groups(const resource& member, const invocation& call) {
  return remove_names(groups_of_member, member, call);
}

outcome<void> assign_groups(const resource& member, const invocation& call) {
  return change_resource(member, [&](json& writable) -> outcome<void> {
    writable[groups_of_member.field] = typed_names(groups_of_member, call);
    return {};
  });
}

outcome<void> add_roles(const resource& member, const invocation& call) {
  return add_names(roles_of_member, member, call);
}

outcome<void> remove_roles(const resource& member, const invocation& call) {
  return remove_names(roles_of_member, member, call);
}

} // namespace troupe
