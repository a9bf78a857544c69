#include "actors/instances/move_guard.hpp"

#include "messages/json_text.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

// Without the volatile keys, which the server changes by itself.
std::string settings_part(schema::InstanceSpec::Reader spec) {
  auto config = to_map(spec.getConfig());
  std::erase_if(config, [](auto& entry) { return entry.first.starts_with("volatile."); });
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

void move_guard::begin(instance_parts sent, uint64_t life) {
  sent_ = std::move(sent);
  life_ = life;
  written_ = resumed_ = deleting_ = false;
  until_ = clock::time_point::max();
}

void move_guard::end(bool succeeded, clock::time_point now) {
  if (until_ == clock::time_point::max()) until_ = succeeded ? now + duration : clock::time_point::min();
}

bool move_guard::allow_write(bool operation_runs) {
  if (!is_active()) return true;
  deleting_ = deleting_ && operation_runs; // otherwise the deletion has failed
  written_ = written_ || !deleting_;
  return !deleting_;
}

outcome<void> move_guard::allow_delete(const instance_parts& parts, uint64_t life) {
  if (!is_active()) return {};
  const char* change = life != life_                          ? "it was started"
                       : resumed_                             ? "it was resumed"
                       : written_                             ? "a file was written"
                       : !std::ranges::includes(sent_, parts) ? "its configuration, snapshots or backups changed"
                                                              : nullptr;
  deleting_ = change == nullptr;
  if (deleting_) return {};
  until_ = clock::time_point::min();
  return fail(fault::wrong_state,
              "The instance has changed since it was copied to the other server: " + std::string{change} +
                  ". Copy it again with --refresh, or delete it again to discard the change");
}

} // namespace troupe
