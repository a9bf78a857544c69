#include "actors/jobs/job_selection.hpp"

#include "actors/records/expander.hpp"
#include "actors/records/location.hpp"
#include "actors/records/project_homes.hpp"
#include "runtime/base/text.hpp"

#include <fnmatch.h>

namespace troupe {
namespace {

bool matches_any(std::string_view patterns, const std::vector<std::string>& spellings) {
  bool includes_some = false, is_included = false;
  for (auto& pattern : words_of(patterns)) {
    if (pattern.empty()) continue;
    bool excludes = pattern.starts_with('!');
    auto fits = [&](auto& name) { return fnmatch(pattern.c_str() + (excludes ? 1 : 0), name.c_str(), 0) == 0; };
    bool is_match = std::ranges::any_of(spellings, fits);
    if (excludes && is_match) return false;
    includes_some |= !excludes;
    is_included |= is_match;
  }
  return is_included || !includes_some;
}

// KEY=VALUE, or KEY for any value but a false one.
bool has_matching_key(std::string_view condition, const config_map& config) {
  if (condition.empty()) return true;
  auto equals = condition.find('=');
  auto value = get(config, trimmed(condition.substr(0, equals)));
  if (equals != condition.npos) return value == trimmed(condition.substr(equals + 1));
  return !value.empty() && (!is_boolean(value) || is_true(value));
}

} // namespace

bool matches_names(std::string_view patterns, const std::string& name) { return matches_any(patterns, {name}); }

bool selects_instance(const config_map& job, const std::string& project, const std::string& name,
                      const config_map& config) {
  return matches_names(get(job, "projects"), project) && matches_names(get(job, "instances"), name) &&
         has_matching_key(get(job, "match"), config);
}

bool is_verification(schema::InstanceSpec::Reader instance) {
  return view(instance.getProject()) == "default" && view(instance.getName()).starts_with(verification_prefix) &&
         to_map(instance.getConfig()).contains(verification_key);
}

backup_selection select_for_backup(const snapshot& records, const job_record& job) {
  backup_selection out;
  bool names_instances = job.config.contains("instances"), names_volumes = job.config.contains("volumes");
  std::set<std::string> attached;
  expander expanded{records};
  // The volume of another member's instance may be this member's.
  records.scan(table::instances, "", [&](std::string_view key, std::string_view bytes) {
    spec_record::from_bytes(bytes).read([&](schema::InstanceSpec::Reader spec) {
      auto effective = expanded(spec);
      auto project = text(spec.getProject());
      if ((names_volumes && !names_instances) || is_verification(spec) ||
          !selects_instance(job.config, project, text(spec.getName()), effective.config))
        return;
      if (expanded.members().is_here(view(spec.getLocation()))) out.instances.emplace_back(key);
      for (auto& [name, device] : effective.devices)
        if (is_custom_disk(device))
          attached.insert(in_project(home_of(records, project, feature::volumes),
                                     in_project(get(device, "pool"), split(get(device, "source"), '/').front())));
    });
    return true;
  });
  each_own_volume(records, "", [&](const std::string& key, const volume_record& volume) {
    auto where = place_of(volume);
    std::vector spellings{where.name, in_project(where.pool, where.name)};
    auto patterns = get(job.config, "volumes");
    auto exclusions = words_of(patterns);
    std::erase_if(exclusions, [](auto& pattern) { return !pattern.starts_with('!'); });
    bool is_named =
        (names_volumes || !names_instances) && matches_any(patterns, spellings) &&
        matches_names(get(job.config, "projects"), where.project) &&
        has_matching_key(get(job.config, "match"), volume.read([](auto v) { return to_map(v.getConfig()); }));
    bool goes_along = attached.contains(key) && matches_any(joined(exclusions, ","), spellings);
    if ((is_named || goes_along) && check_not_server_volume(volume)) out.volumes.push_back(key);
  });
  return out;
}

} // namespace troupe
