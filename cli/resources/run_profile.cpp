#include "cli/resources/kinds.hpp"
#include "cli/resources/runs.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

using profile_list = std::vector<std::string>;

/// Changes which profiles an instance has.
outcome<void> change_profiles(const invocation& call, const std::function<outcome<void>(profile_list&)>& change) {
  auto one = TRY(find_typed(instance_kind, call, call.text("INSTANCE")));
  return change_resource(one, [&](json& writable) -> outcome<void> {
    auto names = writable.value("profiles", profile_list{});
    TRY(change(names));
    writable["profiles"] = names;
    return {};
  });
}

} // namespace

outcome<void> run_profile_copy(const invocation& call) {
  auto from = TRY(find_named(profile_kind, call));
  auto to = TRY(find_remote(call, call.text("NEW-NAME")));
  if (auto& project = call.text("--target-project"); !project.empty()) to.on.project = project;
  auto all = TRY(read_resource(from));
  json body{{"name", to.name.empty() ? from.name : to.name}};
  for (auto& field : profile_kind.writable) body[field.name] = all[field.name];
  return create_resource(to.on, profile_kind.collection, body);
}

outcome<void> run_profile_add(const invocation& call) {
  auto& profile = call.text("PROFILE");
  return change_profiles(call, [&](profile_list& names) -> outcome<void> {
    if (std::find(names.begin(), names.end(), profile) != names.end())
      return fail(fault::already_exists, call.text("INSTANCE") + " has the profile " + profile + " already");
    names.push_back(profile);
    return {};
  });
}

outcome<void> run_profile_remove(const invocation& call) {
  auto& profile = call.text("PROFILE");
  return change_profiles(call, [&](profile_list& names) -> outcome<void> {
    auto at = std::find(names.begin(), names.end(), profile);
    if (at == names.end()) return fail(fault::not_found, call.text("INSTANCE") + " has no profile " + profile);
    names.erase(at);
    return {};
  });
}

outcome<void> run_profile_assign(const invocation& call) {
  return change_profiles(call, [&](profile_list& names) -> outcome<void> {
    auto typed = split_nonempty(call.text("PROFILES"), ',');
    names.assign(typed.begin(), typed.end());
    return {};
  });
}

} // namespace troupe
