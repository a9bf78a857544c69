#include "gateway/views/file_events.hpp"

#include "actors/instances/host/volume_files.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/records/lifecycle_event.hpp"
#include "actors/records/volume_records.hpp"
#include "runtime/log.hpp"

namespace troupe {
namespace {

batch file_event(const services& with, const header& head, const std::vector<std::string>& names, std::string_view verb,
                 const std::string& path) {
  const auto context = path.empty() ? config_map{} : config_map{{"path", path}};
  if (!names_a_volume(names)) {
    const auto& name = names.at(0);
    auto action = "instance-file-" + std::string{verb};
    return {{}, {}, {lifecycle_event(head, "instance", name, action, "/1.0/instances/" + name, context)}};
  }
  auto where = place_of(with.db.read(), head, names[0], names[2]);
  auto event = lifecycle_event(head, "storage-volume", where.pool + "/custom/" + where.name,
                               "storage-volume-file-" + std::string{verb}, where.url(), context);
  return {{}, {}, {event}};
}

} // namespace

void tell_instance_event(const services& with, const header& head, const std::string& instance, std::string_view action,
                         const std::string& below, const config_map& context) {
  batch what;
  what.events.push_back(
      lifecycle_event(head, "instance", instance, action, "/1.0/instances/" + instance + below, context));
  post(with.find(role::store), propose{what});
}

void tell_file_retrieved(const services& with, const header& head, const std::vector<std::string>& names,
                         const std::string& path) {
  post(with.find(role::store), propose{file_event(with, head, names, "retrieved", path)});
}

// The change itself has been made, also if a full disk refuses its event.
void record_file_change(const services& with, const header& head, const std::vector<std::string>& names,
                        std::string_view verb, const std::string& path) {
  if (auto stored = commit_and_wait(with, file_event(with, head, names, verb, path)); !stored)
    log().warn("The event of a changed file was not stored: {}", stored.error().message);
}

void tell_image_event(const services& with, const header& head, const std::string& fingerprint,
                      std::string_view action) {
  if (head.who.level == trust::none) return;
  post(with.find(role::store),
       propose{batch{{}, {}, {lifecycle_event(head, "image", fingerprint, action, "/1.0/images/" + fingerprint)}}});
}

void tell_volume_backup_retrieved(const services& with, const header& head, const std::string& pool,
                                  const std::string& volume, const std::string& backup) {
  auto event = lifecycle_event(head, "storage-volume", pool + "/custom/" + volume, "storage-volume-backup-retrieved",
                               "/1.0/storage-pools/" + pool + "/volumes/custom/" + volume + "/backups/" + backup);
  post(with.find(role::store), propose{batch{{}, {}, {event}}});
}

} // namespace troupe
