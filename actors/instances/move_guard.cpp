#include "actors/instances/move_guard.hpp"

#include "messages/json_text.hpp"
#include "messages/move_guard.capnp.h"
#include "messages/time.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr std::string_view guard_prefix = "move guard/"; // the instance's ID follows

// Without the volatile keys, which the server changes by itself, and the protection, which `lxc move` lifts before it
// deletes the source.
std::string settings_part(schema::InstanceSpec::Reader spec) {
  auto config = to_map(spec.getConfig());
  std::erase_if(config, [](auto& entry) {
    return entry.first.starts_with("volatile.") || entry.first == "security.protection.delete";
  });
  auto notes = spec.getVolumeNotes();
  auto all =
      nlohmann::json::array({text(spec.getDescription()), to_vector(spec.getProfiles()), config,
                             to_map(spec.getDevices()), text(notes.getDescription()), to_map(notes.getConfig())});
  return "settings/" + etag_of(dump_json(all, {.on_bad_utf8 = bad_utf8::replace}));
}

} // namespace

instance_parts parts_of_instance(const snapshot& records, std::string_view project, std::string_view name) {
  instance_parts out;
  if (auto spec = load<schema::InstanceSpec>(records, table::instances, in_project(project, name)))
    out.insert(spec->read(settings_part));
  for (auto& each : snapshots_of(records, project, name)) out.insert(volume_of(each));
  for (auto& each : backups_of(records, project, name))
    out.insert("backups/" + std::to_string(each.read([](auto backup) { return backup.getCreatedAt(); })));
  return out;
}

std::string move_guard_key(const spec_record& instance) {
  return std::string{guard_prefix} + std::to_string(instance.view()->getId());
}

bool is_in_time(const move_guard_record& guard) {
  const auto until = guard.view()->getUntil();
  return until == 0 || until > now_ns();
}

// The actor of a paused instance still has to resume it.
batch expired_move_guards(const snapshot& records) {
  batch out;
  records.scan(table::meta, guard_prefix, [&](std::string_view key, std::string_view bytes) {
    const auto guard = move_guard_record::from_bytes(bytes);
    if (!is_in_time(guard) && !guard.view()->getIsPaused()) {
      out.conditions.push_back({table::meta, std::string{key}, std::string{bytes}});
      out.writes.push_back(erase(table::meta, std::string{key}));
    }
    return true;
  });
  return out;
}

} // namespace troupe
