#include "actors/jobs/job_selection.hpp"

#include "actors/records/expander.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/project_homes.hpp"
#include "messages/boolean.hpp"
#include "messages/try.hpp"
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

// Without a key that asks for something, a job may be meant to store only the configuration.
bool may_select_nothing(const config_map& job) {
  for (auto* key : {"instances", "volumes", "projects", "match"})
    for (auto& pattern : words_of(get(job, key)))
      if (!pattern.empty() && !pattern.starts_with('!')) return false;
  return is_true(get(job, "configuration", "true"));
}

outcome<void> check_backup_selection(const snapshot& records, const config_map& job, bool is_empty) {
  std::set<std::string> names; // NAME of an instance; NAME and POOL/NAME of a volume
  for (auto [where, key] : {std::pair{table::instances, "instances"}, {table::custom_volumes, "volumes"}}) {
    for (auto& record : keys_of(records, where))
      if (matches_names(get(job, "projects"), record.substr(0, record.find('/'))))
        names.insert({record.substr(record.find('/') + 1), record.substr(record.rfind('/') + 1)});
    TRY(check_listed_names(job, key, std::exchange(names, {})));
  }
  for (auto& project : keys_of(records, table::projects)) names.insert(project);
  TRY(check_listed_names(job, "projects", names));
  if (is_empty && !may_select_nothing(job)) return fail(fault::not_found, "The job selects no instance and no volume");
  return {};
}

} // namespace

outcome<void> check_listed_names(const config_map& job, const char* key, const std::set<std::string>& existing) {
  auto missing = words_of(get(job, key));
  std::erase_if(missing, [&](auto& name) {
    return name.empty() || name.find_first_of("!*?[\\") != name.npos || existing.contains(name);
  });
  if (missing.empty()) return {};
  return fail(fault::not_found,
              std::string{"The key "} + key + " lists names that do not exist: " + joined(missing, ", "));
}

bool matches_names(std::string_view patterns, const std::string& name) { return matches_any(patterns, {name}); }

bool selects_instance(const config_map& job, const std::string& project, const std::string& name,
                      const config_map& config) {
  return matches_names(get(job, "projects"), project) && matches_names(get(job, "instances"), name) &&
         has_matching_key(get(job, "match"), config);
}

std::vector<record_key> backup_selection::all() const {
  std::vector<record_key> out;
  for (auto where : {table::instances, table::custom_volumes})
    for (const auto& key : where == table::instances ? instances : volumes) out.emplace_back(where, key);
  return out;
}

bool is_verification(schema::InstanceSpec::Reader instance) {
  auto project = view(instance.getProject());
  return (project.starts_with(drill_prefix) ||
          (project == "default" && view(instance.getName()).starts_with(verification_prefix))) &&
         to_map(instance.getConfig()).contains(verification_key);
}

backup_selection select_for_backup(const snapshot& records, const job_record& job) {
  backup_selection out;
  bool names_instances = job.config.contains("instances"), names_volumes = job.config.contains("volumes");
  expander expanded{records};
  // The volume of another member's instance may be this member's.
  records.scan(table::instances, "", [&](std::string_view key, std::string_view bytes) {
    spec_record::from_bytes(bytes).read([&](schema::InstanceSpec::Reader spec) {
      auto effective = expanded(spec);
      auto project = text(spec.getProject());
      for (auto& [name, device] : effective.devices)
        if (is_custom_disk(device)) out.users[volume_of_disk(records, project, device).key()].emplace(key);
      if ((names_volumes && !names_instances) || is_verification(spec) ||
          !selects_instance(job.config, project, text(spec.getName()), effective.config))
        return;
      out.everywhere.emplace(table::instances, key);
      if (expanded.members().is_here(view(spec.getLocation()))) out.instances.emplace_back(key);
    });
    return true;
  });
  for (auto& key : keys_of(records, table::custom_volumes)) {
    auto volume = *load<schema::VolumeSpec>(records, table::custom_volumes, key);
    auto where = place_of(volume);
    std::vector spellings{where.name, in_project(where.pool, where.name)};
    auto patterns = get(job.config, "volumes");
    auto exclusions = words_of(patterns);
    std::erase_if(exclusions, [](auto& pattern) { return !pattern.starts_with('!'); });
    bool is_named =
        (names_volumes || !names_instances) && matches_any(patterns, spellings) &&
        matches_names(get(job.config, "projects"), where.project) &&
        has_matching_key(get(job.config, "match"), volume.read([](auto v) { return to_map(v.getConfig()); }));
    bool goes_along = std::ranges::any_of(out.users[key],
                                          [&](auto& user) {
                                            return out.everywhere.contains({table::instances, user});
                                          }) &&
                      matches_any(joined(exclusions, ","), spellings);
    if (!(is_named || goes_along) || !check_not_server_volume(volume) || is_in_drill(where.project, config_in(volume)))
      continue;
    out.everywhere.emplace(table::custom_volumes, key);
    if (own_volume(records, key)) out.volumes.push_back(key);
  }
  out.completeness = check_backup_selection(records, job.config, out.everywhere.empty());
  return out;
}

} // namespace troupe
