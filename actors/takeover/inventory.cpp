#include "actors/takeover/inventory.hpp"

#include "actors/messaging/commit.hpp"
#include "actors/storage/volume_options.hpp"
#include "backends/storage/ids/disk_ids.hpp"
#include "messages/try.hpp"
#include "runtime/base/size.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

using json = nlohmann::json;

// LXD writes the defaults into each volume. A clone needs the same options as its source, so they are left out.
config_map options_of_foreign(const json& pool, const json& volume) {
  auto out = driver_options(foreign_config(volume));
  auto defaults = foreign_config(pool);
  auto keys = volume_keys_of(pool.at("driver").get<std::string>());
  std::erase_if(out, [&](auto& each) {
    auto* row = find_key(keys, each.first);
    return !row || !row->refused.empty() ||
           (each.second == row->fallback && !defaults.contains("volume." + each.first));
  });
  return out;
}

outcome<std::string> idmap_of_foreign(const json& entry, const char* key) {
  return parse_idmap_json(get(foreign_config(entry), key)).map(idmap_json);
}

// `snapshot_prefix`: what precedes the UUID in the name of a snapshot's volume.
outcome<void> add_with_snapshots(std::vector<foreign_volume>& out, json& entry, foreign_volume volume,
                                 const char* idmap_key, const volume_id& snapshot_prefix) {
  if (!volume.has_disk) volume.idmap = TRY(idmap_of_foreign(entry, idmap_key));
  entry["stored"] = out.emplace_back(volume);
  for (auto& taken : entry["snapshots"]) {
    std::string name = taken.at("name");
    volume.id = {snapshot_prefix.kind, snapshot_prefix.name + make_uuid_v4()};
    volume.snapshot = name.substr(name.rfind('/') + 1);
    if (!volume.has_disk) volume.idmap = TRY(idmap_of_foreign(taken, idmap_key));
    taken["stored"] = out.emplace_back(volume);
  }
  return {};
}

outcome<void> add_instance(std::vector<foreign_volume>& out, const json& pool, json& instance) {
  bool is_vm = instance.at("type") == "virtual-machine";
  auto name = instance_key(instance.at("project").get<std::string>(), instance.at("name").get<std::string>());
  std::string kind = is_vm ? "virtual-machines" : "containers";
  foreign_volume volume{{kind, name}, kind, name, "", true, is_vm, false, options_of_foreign(pool, instance["volume"])};
  for (auto& device : instance["expanded_devices"])
    if (!is_vm && device.value("type", "") == "disk" && device.value("path", "") == "/")
      volume.size = parse_size(device.value("size", get(foreign_config(instance["volume"]), "size"))).value_or(0);
  return add_with_snapshots(out, instance, volume, "volatile.last_state.idmap", {"snapshots", ""});
}

outcome<void> add_custom(std::vector<foreign_volume>& out, const json& pool, json& custom) {
  auto content = custom.value("content_type", "filesystem");
  bool has_disk = is_disk(content);
  auto name = custom.at("project").get<std::string>() + '_' + custom.at("name").get<std::string>();
  foreign_volume volume{
      {has_disk ? "disks" : "custom", name}, "custom", name, "", !has_disk, has_disk, content == "iso",
      options_of_foreign(pool, custom)};
  if (!has_disk) volume.size = parse_size(get(foreign_config(custom), "size")).value_or(0);
  return add_with_snapshots(out, custom, volume, "volatile.idmap.last", {volume.id.kind, "snapshot-"});
}

} // namespace

outcome<std::vector<foreign_volume>> assign_volumes(json& inventory, const json& pool) {
  std::vector<foreign_volume> out;
  for (auto& image : pool.at("images")) {
    std::string name = image.at("name");
    out.push_back({{"images", image.value("fingerprint", name)},
                   "images",
                   name,
                   "",
                   true,
                   image.value("content_type", "") == "block",
                   false,
                   options_of_foreign(pool, image)});
  }
  for (auto& custom : inventory["volumes"])
    if (custom.at("pool") == pool.at("name")) TRY(add_custom(out, pool, custom));
  for (auto& instance : inventory["instances"])
    if (instance.at("pool") == pool.at("name")) TRY(add_instance(out, pool, instance));
  return out;
}

} // namespace troupe
