#include "actors/access/entities.hpp"

#include "actors/records/project_homes.hpp"
#include "actors/resources/resource_id.hpp"

#include <algorithm>

namespace troupe {
namespace {

// The key of a resource in a project is PROJECT/NAME.
struct row {
  std::string_view type;
  table where;
};

const std::vector<row>& entity_rows() {
  static const auto all = [] {
    std::vector<row> out{{"instance", table::instances},       {"image", table::images},
                         {"image_alias", table::aliases},      {"storage_pool", table::pools},
                         {"certificate", table::certificates}, {"identity", table::identities}};
    for (auto& kind : resource_kinds())
      if (kind.access == permissions::own) out.push_back({kind.type, table_of(kind)});
    return out;
  }();
  return all;
}

entity entity_in(const row& from, std::string_view key) {
  if (from.type == "project") return the_project(key);
  entity out{std::string{from.type}};
  if (find_entity_type(from.type)->in_project) {
    auto slash = std::min(key.find('/'), key.size());
    out.project = key.substr(0, slash);
    key.remove_prefix(std::min(slash + 1, key.size()));
  }
  out.name = key;
  return out;
}

std::string key_of(const entity& thing) {
  if (thing.type == "project") return thing.project;
  return thing.project.empty() ? thing.name : thing.project + '/' + thing.name;
}

/// PROJECT/POOL/NAME
entity custom_volume_in(std::string_view key) {
  auto first = std::min(key.find('/'), key.size()), second = std::min(key.find('/', first + 1), key.size());
  auto part = [&](size_t from, size_t to) { return std::string{key.substr(std::min(from, key.size()), to - from)}; };
  return {"storage_volume", part(0, first), part(first + 1, second) + "/custom/" + part(second + 1, key.size())};
}

std::optional<record_place> record_of_volume(const snapshot& records, const entity& thing) {
  auto [pool, type, name] = volume_parts(thing.name);
  if (type == "container") return record_place{table::instances, in_project(thing.project, name)};
  if (type == "image")
    return record_place{table::images, in_project(home_of(records, thing.project, feature::images), name)};
  if (type != "custom") return std::nullopt;
  return record_place{table::custom_volumes, thing.project + '/' + std::string{pool} + '/' + std::string{name}};
}

/// Whether what a root volume belongs to has it in that pool.
bool is_in_pool(const snapshot& records, const entity& thing, const record_place& of) {
  auto [pool, type, name] = volume_parts(thing.name);
  if (type == "image") return records.get(table::image_volumes, thing.name).has_value();
  if (type != "container") return true;
  return load<schema::InstanceSpec>(records, of.where, of.key)->read([&, &where = pool](auto i) {
    return view(i.getPool()) == where;
  });
}

} // namespace

volume_name volume_parts(std::string_view name) {
  auto first = std::min(name.find('/'), name.size());
  auto rest = name.substr(std::min(first + 1, name.size()));
  auto second = std::min(rest.find('/'), rest.size());
  return {name.substr(0, first), rest.substr(0, second), rest.substr(std::min(second + 1, rest.size()))};
}

std::optional<record_place> record_of(const snapshot& records, const entity& thing) {
  if (thing.type == "storage_volume") return record_of_volume(records, thing);
  auto at = std::ranges::find(entity_rows(), thing.type, &row::type);
  return at == entity_rows().end() ? std::nullopt : std::optional{record_place{at->where, key_of(thing)}};
}

bool exists(const snapshot& records, const entity& thing) {
  if (thing.type == "server") return true;
  auto at = record_of(records, thing);
  return at && records.get(at->where, at->key) && (thing.type != "storage_volume" || is_in_pool(records, thing, *at));
}

void each_entity(const snapshot& records, std::string_view type, const std::function<bool(const entity&)>& visit) {
  if (type == "server") visit(the_server());
  for (auto& row : entity_rows())
    if (row.type == type)
      records.scan(row.where, "", [&](std::string_view key, std::string_view) { return visit(entity_in(row, key)); });
  if (type == "storage_volume")
    records.scan(table::custom_volumes, "",
                 [&](std::string_view key, std::string_view) { return visit(custom_volume_in(key)); });
}

std::optional<entity> entity_at(table where, std::string_view key) {
  if (where == table::custom_volumes) return custom_volume_in(key);
  for (auto& row : entity_rows())
    if (row.where == where) return entity_in(row, key);
  return std::nullopt;
}

} // namespace troupe
