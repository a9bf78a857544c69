#include "actors/records/mention_index.hpp"

#include "actors/records/resource_tables.hpp"
#include "persist/tables.hpp"
#include "runtime/base/sha256.hpp"

namespace troupe {
namespace {

constexpr size_t index_part_max = 64;
constexpr size_t whole_key_max = 350;

// A longer key is indexed by its beginning and its digest.
std::string indexed_key(std::string_view key) {
  return std::string{key.substr(0, whole_key_max)} + (key.size() > whole_key_max ? sha256_sum{}.add(key).digest() : "");
}

std::string whole_key(const snapshot& records, table where, const std::string& indexed) {
  for (auto& key : keys_of(records, where, indexed.substr(0, whole_key_max)))
    if (indexed_key(key) == indexed) return key;
  throw std::logic_error{"The index names a record that does not exist"};
}

std::string mention_prefix(table where, const mention& what) {
  return 'm' + index_part(row_of(where).name) + index_part(std::string{what.kind} + '/' + what.value);
}

// Only project default shares its resources with other projects.
std::string prefix_of_users(std::string_view home) { return home == "default" ? "" : in_project(home, ""); }

bool names_profile(std::string_view bytes, std::string_view name) {
  return message<schema::InstanceSpec>::from_bytes(bytes).read(
      [&](schema::InstanceSpec::Reader spec) { return std::ranges::count(to_vector(spec.getProfiles()), name) > 0; });
}

void visit_keys(const snapshot& records, table where, const std::vector<std::string>& keys,
                const record_visitor& visit) {
  for (const auto& key : keys)
    if (!visit(key, records.get(where, key).value())) return;
}

void sort_keys(std::vector<std::string>& keys) {
  if (!std::ranges::is_sorted(keys)) std::ranges::sort(keys);
  keys.erase(std::unique(keys.begin(), keys.end()), keys.end());
}

/// Passes only keys, so that the caller reads no record that it does not need.
void scan_mentioning_keys(const snapshot& records, table where, const mention& what, std::string_view prefix,
                          const std::function<bool(const std::string& key)>& visit) {
  std::string beginning{prefix.substr(0, whole_key_max)};
  scan_index(records, mention_prefix(where, what) + beginning, [&](std::string_view rest, uint64_t) {
    auto key = beginning + std::string{rest};
    if (key.size() > whole_key_max) key = whole_key(records, where, key);
    return !key.starts_with(prefix) || visit(key);
  });
}

/// The candidates for `scan_profile_users`.
std::vector<std::string> keys_with_profile(const snapshot& records, std::string_view home, std::string_view name,
                                           std::string_view prefix) {
  auto out = candidate_keys(records, table::instances, mention_of({table::profiles, in_project(home, name)}),
                            prefix.empty() ? prefix_of_users(home) : std::string{prefix});
  std::map<std::string, bool> uses_home;
  std::erase_if(out, [&](const std::string& key) {
    auto [at, is_new] = uses_home.try_emplace(key.substr(0, key.find('/')));
    if (is_new) at->second = home_of(records, at->first, feature::profiles) == home;
    return !at->second;
  });
  return out;
}

void add_users_of_candidate_profiles(std::vector<std::string>& out, const snapshot& records, const mention& what,
                                     std::string_view prefix) {
  auto project = prefix.substr(0, prefix.find('/'));
  auto profiles = project == prefix ? "" : in_project(home_of(records, project, feature::profiles), "");
  for (std::string_view profile : candidate_keys(records, table::profiles, what, profiles)) {
    auto slash = profile.find('/');
    std::ranges::move(keys_with_profile(records, profile.substr(0, slash), profile.substr(slash + 1), prefix),
                      std::back_inserter(out));
  }
}

} // namespace

std::string index_part(std::string_view text) {
  if (text.size() > index_part_max) return '\xff' + sha256_sum{}.add(text).digest();
  return static_cast<char>(text.size()) + std::string{text};
}

index_entry mention_entry(table where, std::string_view key, const mention& what) {
  return {mention_prefix(where, what) + indexed_key(key)};
}

void scan_mentions(const snapshot& records, table where, const mention& what, std::string_view prefix,
                   const record_visitor& visit) {
  scan_mentioning_keys(records, where, what, prefix,
                       [&](const std::string& key) { return visit(key, records.get(where, key).value()); });
}

std::vector<std::string> candidate_keys(const snapshot& records, table where, const mention& what,
                                        std::string_view prefix) {
  std::vector<std::string> out;
  for (const auto& one : {what, damage_mention()})
    scan_mentioning_keys(records, where, one, prefix, [&](const std::string& key) {
      out.push_back(key);
      return true;
    });
  sort_keys(out);
  return out;
}

void scan_candidates(const snapshot& records, table where, const mention& what, std::string_view prefix,
                     const record_visitor& visit) {
  auto keys = candidate_keys(records, where, what, prefix);
  if (where == table::instances) add_users_of_candidate_profiles(keys, records, what, prefix);
  sort_keys(keys);
  visit_keys(records, where, keys, visit);
}

void scan_possible_users(const snapshot& records, table where, const record_key& named, const record_visitor& visit) {
  if (!has_mentions_of(where, named.first)) return records.scan(where, "", visit);
  bool is_local = resource_table_of(named.first)->home && where != table::projects;
  auto prefix = is_local ? prefix_of_users(named.second.substr(0, named.second.find('/'))) : "";
  scan_candidates(records, where, mention_of(named), prefix, visit);
}

void scan_profile_users(const snapshot& records, std::string_view home, std::string_view name, std::string_view prefix,
                        const record_visitor& visit) {
  visit_keys(
      records, table::instances, keys_with_profile(records, home, name, prefix),
      [&](std::string_view key, std::string_view bytes) { return !names_profile(bytes, name) || visit(key, bytes); });
}

std::vector<std::string> users_of_written_profiles(const snapshot& records, const std::vector<write>& writes) {
  std::vector<std::string> out;
  for (const auto& one : writes) {
    if (one.where != table::profiles) continue;
    auto slash = one.key.find('/');
    std::ranges::move(keys_with_profile(records, one.key.substr(0, slash), one.key.substr(slash + 1), ""),
                      std::back_inserter(out));
  }
  sort_keys(out);
  return out;
}

} // namespace troupe
