#include "actors/records/resource_tables.hpp"

#include "actors/records/members.hpp"
#include "messages/config_key.hpp"
#include "messages/percent.hpp"
#include "messages/resource_kinds.hpp"
#include "persist/tables.hpp"
#include "runtime/base/text.hpp"

#include <array>

namespace troupe {
namespace {

std::vector<resource_table> list_resource_tables() {
  std::string instance = "/1.0/instances/{}", volume = "/1.0/storage-pools/{}/volumes/custom/{}";
  std::vector<resource_table> out{
      {table::instances, "instance", instance, feature::always},
      {table::snapshots, "instance_snapshot", instance + "/snapshots/{}", feature::always, table::instances},
      {table::backups, "instance_backup", instance + "/backups/{}", feature::always, table::instances},
      {table::images, "image", "/1.0/images/{}", feature::images},
      {table::aliases, "image_alias", "/1.0/images/aliases/{}", feature::images},
      {table::pools, "storage_pool", "/1.0/storage-pools/{}"},
      {table::custom_volumes, "storage_volume", volume, feature::volumes},
      {table::volume_snapshots, "storage_volume_snapshot", volume + "/snapshots/{}", feature::volumes,
       table::custom_volumes},
      {table::volume_backups, "storage_volume_backup", volume + "/backups/{}", feature::volumes, table::custom_volumes},
      {table::certificates, "certificate", "/1.0/certificates/{}"},
      {table::identities, "identity", "/1.0/auth/identities/{}/{}"},
      {table::members, "cluster_member", "/1.0/cluster/members/{}"},
      {table::member_groups, "cluster_group", "/1.0/cluster/groups/{}"},
      {table::documents, "document", "/1.0/documents/{}", feature::always}};
  for (const auto& kind : resource_kinds()) {
    auto& row =
        out.emplace_back(resource_table{*table_named(kind.table), std::string{kind.type}, std::string{kind.url}});
    if (kind.in_project()) row.home = feature_named(kind.feature);
    if (!kind.parent.empty() && !kind.is_outermost_in_project())
      row.parent = table_named(find_resource_kind(kind.parent)->table);
  }
  return out;
}

std::string path_of_names(std::string url, std::string_view names) {
  for (auto open = url.find('{'); open != std::string::npos;) {
    auto close = url.find('}', open);
    auto name = url.find('{', close) == std::string::npos ? names : names.substr(0, names.find('/'));
    url.replace(open, close + 1 - open, name);
    names.remove_prefix(std::min(name.size() + 1, names.size()));
    open = url.find('{', open + name.size());
  }
  return url;
}

/// Removes the row's URL from the front of `path`, and returns its names. Empty: the path does not begin with it.
std::vector<std::string> take_path_names(const resource_table& row, std::string_view& path) {
  std::vector<std::string> out;
  for (std::string_view url = row.url; !url.empty(); url.remove_prefix(url.find('}') + 1)) {
    auto fixed = url.substr(0, url.find('{'));
    if (!path.starts_with(fixed) || path.size() == fixed.size()) return {};
    path.remove_prefix(fixed.size());
    path.remove_prefix(out.emplace_back(row.where == table::aliases ? path : path.substr(0, path.find('/'))).size());
  }
  return out;
}

std::string key_of_names(const snapshot& records, const resource_table& row, std::string_view project,
                         std::vector<std::string> names) {
  if (row.where == table::members) return member_named(records, names[0]).map(&member_facts::location).value_or("-");
  if (const auto* kind = find_resource_kind(row.type))
    for (size_t i = 0; const auto* level : kind->lineage()) {
      names[i] = level->canonical_name(names[i]);
      ++i;
    }
  if (row.home) names.insert(names.begin(), home_of(records, project, *row.home));
  auto key = joined(names, "/");
  if (row.where != table::images && row.where != table::certificates) return key;
  auto whole = keys_of(records, row.where, key); // the beginning of a fingerprint is enough
  return whole.size() == 1 ? whole.front() : key;
}

} // namespace

std::span<const resource_table> resource_tables() {
  static const auto all = list_resource_tables();
  return all;
}

const resource_table* resource_table_of(table where) {
  static const auto by_table = [] {
    std::array<const resource_table*, tables_max> out{};
    for (const auto& row : resource_tables()) out[static_cast<size_t>(row.where)] = &row;
    return out;
  }();
  return by_table[static_cast<size_t>(where)];
}

bool holds_data(std::string_view type) {
  return has_word("instance instance_snapshot instance_backup image storage_pool storage_bucket storage_volume "
                  "storage_volume_snapshot storage_volume_backup",
                  type);
}

std::string resource_address::url() const {
  return shown_url(path) + (project.empty() || project == "default" ? "" : "?project=" + percent_encoded(project));
}

resource_address address_of_record(const record_key& of, std::string_view bytes) {
  const auto& row = *resource_table_of(of.first);
  auto key = of.first == table::members
                 ? member_record::from_bytes(bytes).read([](auto m) { return text(m.getName()); })
                 : of.second;
  if (!row.home) return {row.type, "", path_of_names(row.url, key)};
  return {row.type, key.substr(0, key.find('/')), path_of_names(row.url, key.substr(key.find('/') + 1))};
}

std::optional<path_match> record_on_path(const snapshot& records, std::string_view project, std::string_view path) {
  constexpr size_t path_max = 400; // so that its key is one that the database takes
  const resource_table* best = nullptr;
  std::vector<std::string> best_names;
  size_t left = path.size();
  for (const auto& row : resource_tables()) {
    auto rest = path;
    auto names = take_path_names(row, rest);
    if (!names.empty() && rest.size() < left) std::tie(best, best_names, left) = std::tuple{&row, names, rest.size()};
  }
  if (best == nullptr || path.size() - left > path_max) return std::nullopt;
  return path_match{{best->where, key_of_names(records, *best, project.empty() ? "default" : project, best_names)},
                    left == 0};
}

std::vector<record_key> with_parts(const snapshot& records, const record_key& of) {
  std::vector out{of};
  for (const auto& row : resource_tables())
    if (row.parent == of.first)
      for (auto& key : keys_of(records, row.where, of.second + '/')) out.emplace_back(row.where, std::move(key));
  return out;
}

} // namespace troupe
