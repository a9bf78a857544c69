#include "actors/records/root_volumes.hpp"

#include "actors/records/names.hpp"
#include "messages/config_key.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

const char* root_content_type(schema::InstanceType type) {
  return type == schema::InstanceType::VIRTUAL_MACHINE ? "block" : "filesystem";
}

} // namespace

volume_record root_volume(schema::InstanceSpec::Reader instance) {
  return volume_record::make([&](schema::VolumeSpec::Builder v) {
    v.setName(instance.getName());
    v.setType(std::string{word_of(instance.getType())});
    v.setContentType(root_content_type(instance.getType()));
    v.setProject(instance.getProject());
    v.setLocation(instance.getLocation());
    v.setCreatedAt(instance.getCreatedAt());
    v.setPool(instance.getPool());
    v.setDescription(instance.getVolumeNotes().getDescription());
    v.setConfig(instance.getVolumeNotes().getConfig());
  });
}

message<schema::VolumeSnapshotSpec> root_volume_snapshot(schema::InstanceType type, const snapshot_record& taken) {
  return taken.read([&](schema::SnapshotSpec::Reader s) {
    return message<schema::VolumeSnapshotSpec>::make([&](schema::VolumeSnapshotSpec::Builder v) {
      v.setName(s.getName());
      v.setContentType(root_content_type(type));
      v.setCreatedAt(s.getCreatedAt());
      v.setExpiresAt(s.getExpiresAt());
      v.setDescription(s.getVolumeNotes().getDescription());
      v.setConfig(s.getVolumeNotes().getConfig());
    });
  });
}

volume_notes read_notes(schema::VolumeNotes::Reader from) {
  return {text(from.getDescription()), to_map(from.getConfig())};
}

void write_notes(schema::VolumeNotes::Builder to, const volume_notes& notes) {
  to.setDescription(notes.description);
  fill(to.initConfig(static_cast<unsigned>(notes.config.size())), notes.config);
}

volume_notes notes_in(const nlohmann::json& volume) {
  constexpr std::string_view portable_keys =
      "user.* zfs.delegate zfs.remove_snapshots zfs.reserve_space zfs.use_refquota";
  auto is_text = [](const std::string& field, const nlohmann::json& value) {
    return value.is_string() && check_text("config", field) && check_text(field, value.get_ref<const std::string&>());
  };
  volume_notes out;
  if (auto at = volume.find("description"); at != volume.end() && is_text("description", *at))
    out.description = at->get<std::string>();
  auto config = volume.find("config");
  if (config == volume.end() || !config->is_object()) return out;
  for (const auto& [key, value] : config->items())
    if (matches_key(portable_keys, key) && is_text(key, value)) out.config.emplace(key, value.get<std::string>());
  return out;
}

std::map<std::string, volume_notes> notes_by_name(const nlohmann::json& snapshots) {
  std::map<std::string, volume_notes> out;
  if (!snapshots.is_array()) return out;
  for (const auto& each : snapshots) {
    auto name = each.find("name");
    if (name == each.end() || !name->is_string()) continue;
    const auto& whole = name->get_ref<const std::string&>(); // "snap0" or "c1/snap0"
    auto notes = notes_in(each);
    std::erase_if(notes.config, [](auto& entry) { return !entry.first.starts_with("user."); });
    out.emplace(whole.substr(whole.rfind('/') + 1), std::move(notes));
  }
  return out;
}

} // namespace troupe
