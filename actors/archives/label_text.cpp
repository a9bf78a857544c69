#include "actors/archives/labels.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/records/trash_records.hpp"
#include "actors/records/versioned_ids.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/volume_snapshots.hpp"
#include "backends/image/bounded_yaml.hpp"
#include "messages/json.hpp"
#include "messages/json_text.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

using json = nlohmann::json;
using found_label = std::optional<label>;

// As clients see it.
template <class Reader>
json fields_of(Reader spec) {
  std::string text = "{";
  write_json_fields(text, spec);
  return parse_json(text + "}");
}

template <class Schema>
json record_json(const snapshot& records, table where, const std::string& key) {
  auto record = load<Schema>(records, where, key);
  return record ? record->read([](auto spec) { return fields_of(spec); }) : json{};
}

// What an instance takes from its profiles would be lost with them.
json profiles_of(const snapshot& records, schema::InstanceSpec::Reader spec) {
  auto out = json::array();
  auto home = home_of(records, view(spec.getProject()), feature::profiles);
  for (auto& name : to_vector(spec.getProfiles()))
    out.push_back(record_json<schema::ProfileSpec>(records, table::profiles, in_project(home, name)));
  return out;
}

json networks_of(const snapshot& records, schema::InstanceSpec::Reader spec) {
  auto out = json::array();
  for (auto& [name, device] : expand(records, spec).devices)
    if (auto network = get(device, "network"); get(device, "type") == "nic" && !network.empty())
      out.push_back(record_json<schema::NetworkSpec>(records, table_here(records, table::networks),
                                                     in_project("default", network)));
  return out;
}

found_label of_instance(const snapshot& records, const std::string& key) {
  auto record = own_instance(records, key);
  if (!record) return std::nullopt;
  return record->read([&](schema::InstanceSpec::Reader spec) -> found_label {
    auto project = text(spec.getProject());
    json says{{"container", fields_of(spec)},
              {"id", std::to_string(spec.getId())},
              {"resource_id", id_of_record(records, {table::instances, key}).id},
              {"idmap_base", std::to_string(spec.getIdmapBase())},
              {"idmap_size", std::to_string(spec.getIdmapSize())},
              {"networks", networks_of(records, spec)},
              {"profiles", profiles_of(records, spec)},
              {"project", record_json<schema::ProjectSpec>(records, table::projects, project)}};
    auto volume = volume_named(volume_word(spec.getType(), instance_key(project, view(spec.getName()))));
    return label{text(spec.getPool()), std::move(volume), yaml_of_json(says)};
  });
}

// "PROJECT/INSTANCE" of "PROJECT/INSTANCE/SNAPSHOT".
std::string without_last(const std::string& key) { return key.substr(0, key.rfind('/')); }

found_label of_snapshot(const snapshot& records, const std::string& key) {
  auto record = load<schema::SnapshotSpec>(records, table::snapshots, key);
  if (!record || other_owner(records, without_last(key)) != 0) return std::nullopt;
  return record->read([&](schema::SnapshotSpec::Reader taken) -> found_label {
    json says{{"snapshot", fields_of(taken)}, {"of", without_last(key)}, {"scheduled", taken.getScheduled()}};
    auto id = without_last(key);
    auto project = id.substr(0, id.find('/')), name = id.substr(id.find('/') + 1);
    auto owner = volume_named(volume_word(type_of(records, project, name), instance_key(project, name)));
    return label{text(taken.getPool()), volume_named(volume_of(*record)), yaml_of_json(says), owner,
                 text(taken.getName())};
  });
}

found_label of_volume(const snapshot& records, const std::string& key) {
  auto record = own_volume(records, key);
  if (!record) return std::nullopt;
  auto place = place_of(*record);
  json says{{"volume", record->read([](auto spec) { return fields_of(spec); })},
            {"resource_id", id_of_record(records, {table::custom_volumes, key}).id},
            {"project", record_json<schema::ProjectSpec>(records, table::projects, place.project)}};
  return label{place.pool, volume_named(place.volume(content_of(*record))), yaml_of_json(says)};
}

found_label of_volume_snapshot(const snapshot& records, const std::string& key) {
  auto record = load<schema::VolumeSnapshotSpec>(records, volume_snapshots_table, key);
  auto of = record ? own_volume(records, without_last(key)) : std::nullopt;
  if (!of) return std::nullopt;
  auto place = place_of(*of);
  json says{{"snapshot", record->read([](auto spec) { return fields_of(spec); })},
            {"of", in_project(place.project, place.name)}};
  return label{place.pool, volume_named(volume_of(*record)), yaml_of_json(says),
               volume_named(place.volume(content_of(*of))), key.substr(key.rfind('/') + 1)};
}

found_label of_pool(const snapshot& records, const std::string& key) {
  auto where = table_here(records, table::pools);
  if (!records.get(where, key)) return std::nullopt;
  return label{key, pool_itself, yaml_of_json({{"pool", record_json<schema::PoolSpec>(records, where, key)}})};
}

// A recovery needs the project of each volume, also one that was deleted.
write stand_in_project(const std::string& name) {
  return put(table::projects, name, message<schema::ProjectSpec>::make([&](schema::ProjectSpec::Builder out) {
               out.setName(name);
               fill(out.initConfig(1), config_map{{"features.storage.volumes", "true"}});
             }));
}

struct label_row {
  table where;
  found_label (*text)(const snapshot& records, const std::string& key);
};
constexpr label_row label_rows[] = {
    {table::instances, of_instance},
    {table::snapshots, of_snapshot},
    {table::custom_volumes, of_volume},
    {table::volume_snapshots, of_volume_snapshot},
    {table::pools, of_pool},
    {table::own_pools, of_pool},
};

} // namespace

bool is_on_labels(table where) {
  return where == table::profiles || where == table::projects || where == table::networks || where == table::trash ||
         std::any_of(std::begin(label_rows), std::end(label_rows), [&](auto& row) { return row.where == where; });
}

std::optional<label> label_of(const snapshot& records, const record_key& which) {
  for (auto& row : label_rows)
    if (row.where == which.first) return row.text(records, which.second);
  return std::nullopt;
}

std::vector<label> labels_of_trash(snapshot records, const std::string& key) {
  auto entry = load<schema::TrashEntry>(records, table::trash, key);
  if (!entry) return {};
  auto as_if =
      entry->read([](auto e) { return restored_records(e, text(e.getProject()), name_in_trash(view(e.getId()))); });
  auto [project, name] = entry->read([](auto e) { return std::pair{text(e.getProject()), text(e.getName())}; });
  auto describe = [note = "From the trash: " + name](auto spec) { spec.setDescription(note); };
  if (auto& own = as_if.front(); own.where == table::instances) {
    auto spec = spec_record::from_bytes(*own.value);
    auto config = config_in(spec);
    config["boot.autostart"] = "false";
    own = put(own.where, own.key, changed(with_config(spec, config), describe));
  } else {
    own = put(own.where, own.key, changed(volume_record::from_bytes(*own.value), describe));
  }
  if (!records.get(table::projects, project)) as_if.push_back(stand_in_project(project));
  records.add(as_if);
  std::vector<label> out;
  for (auto& one : as_if)
    if (auto found = label_of(records, {one.where, one.key})) out.push_back(std::move(*found));
  return out;
}

} // namespace troupe
