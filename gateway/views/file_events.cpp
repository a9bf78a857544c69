#include "gateway/views/file_events.hpp"

#include "actors/messaging/commit.hpp"
#include "actors/records/lifecycle_event.hpp"

namespace troupe {

void tell_instance_event(const services& with, const header& head, const std::string& instance, std::string_view action,
                         const std::string& below, const config_map& context) {
  batch what;
  what.events.push_back(
      lifecycle_event(head, "instance", instance, action, "/1.0/instances/" + instance + below, context));
  post(with.find(role::store), propose{what});
}

void tell_file_event(const services& with, const header& head, const std::string& instance, std::string_view action,
                     const std::string& path) {
  tell_instance_event(with, head, instance, action, "", {{"path", path}});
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
