#include "gateway/apply/needed_restarts.hpp"

#include "actors/config/config_keys.hpp"
#include "actors/records/expander.hpp"
#include "messages/rights.hpp"

namespace troupe {
namespace {

class restart_finder {
public:
  restart_finder(const snapshot& records, const change_set& changes) : records_{records} {
    for (const auto& one : changes.changes) {
      bool is_profile = one.of.type == "profile";
      if (!is_profile && one.of.type != "instance") continue;
      if (!has_word("create update", one.action) || std::ranges::none_of(one.changes, may_need_restart)) continue;
      auto home = is_profile ? home_of(records, one.of.project, feature::profiles) : one.of.project;
      (is_profile ? profiles_ : instances_).emplace(in_project(home, one.of.name()), one.changes);
    }
  }

  std::vector<std::string> candidates() const {
    if (!profiles_.empty()) return keys_of(records_, table::instances);
    std::vector<std::string> out;
    std::ranges::transform(instances_, std::back_inserter(out), [](const auto& one) { return one.first; });
    return out;
  }

  std::vector<std::string> late_keys(const std::string& key, schema::InstanceSpec::Reader spec) {
    auto state = expand_.members().status_of(spec).read([](auto status) { return status.getState(); });
    if (state == schema::InstanceStatus::State::STOPPED) return {};
    return changes_at_restart(expand_(spec), {.config = config_after(key, spec)});
  }

private:
  static config_map with_changes(config_map config, const field_changes& changes) {
    for (const auto& one : changes) {
      if (one.path[0] != "config") continue;
      config.erase(one.path.back());
      if (one.after.is_string()) config.emplace(one.path.back(), one.after.get<std::string>());
    }
    return config;
  }

  config_map config_after(const std::string& key, schema::InstanceSpec::Reader spec) {
    auto names = to_vector(spec.getProfiles());
    for (const auto& one : instances_[key])
      if (one.path[0] == "profiles") names = one.after.is_null() ? decltype(names){} : one.after.get<decltype(names)>();
    auto home = home_of(records_, view(spec.getProject()), feature::profiles);
    auto out = with_changes(to_map(spec.getConfig()), instances_[key]);
    for (auto name = names.rbegin(); name != names.rend(); ++name) // a merge keeps the values that are there
      out.merge(with_changes(expand_at(records_, home, {*name}, {}, {}).config, profiles_[in_project(home, *name)]));
    return out;
  }

  const snapshot& records_;
  expander expand_{records_};
  std::map<std::string, field_changes> profiles_, instances_; // by PROJECT/NAME
};

} // namespace

bool may_need_restart(const field_change& one) {
  const auto* row = one.path[0] == "config" ? find_instance_key(one.path.back()) : nullptr;
  return one.path[0] == "profiles" ||
         (row != nullptr && (row->when == applies::at_restart || one.path.back().starts_with("environment.")));
}

std::vector<needed_restart> needed_restarts(const snapshot& records, const principal& who, const change_set& changes) {
  std::vector<needed_restart> out;
  restart_finder finder{records, changes};
  for (const auto& key : finder.candidates()) {
    resource_ref of{"instance", key.substr(0, key.find('/')), "/1.0/instances" + key.substr(key.find('/'))};
    auto spec = load<schema::InstanceSpec>(records, table::instances, key);
    if (!spec || !who.may("can_view", {"instance", of.project, of.name()})) continue;
    auto keys = spec->read([&](auto s) { return finder.late_keys(key, s); });
    if (!keys.empty() && !changes.includes("stop", of) && !changes.includes("delete", of)) out.push_back({of, keys});
  }
  return out;
}

} // namespace troupe
