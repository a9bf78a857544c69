#include "actors/instances/host/volume_ids.hpp"

#include "actors/config/volume_content.hpp"
#include "actors/operations/pins.hpp"
#include "actors/records/instance_records.hpp"
#include "backends/instance/instance_driver.hpp"
#include "backends/storage/ids/disk_ids.hpp"
#include "messages/try.hpp"

#include <condition_variable>
#include <set>
#include <sys/stat.h>

namespace troupe {
namespace {

/// The instances of this process that have a custom volume mounted or are about to, which the database learns later.
class volume_claims : public std::enable_shared_from_this<volume_claims> {
public:
  /// By inode, so that a rename of the volume does not matter.
  static outcome<std::shared_ptr<volume_claims>> of(const std::string& directory) {
    static std::mutex lock;
    static std::map<std::pair<dev_t, ino_t>, std::weak_ptr<volume_claims>> all;
    struct stat facts {};
    if (stat(directory.c_str(), &facts) != 0) return fail_errno(errno, "Cannot open " + directory);
    std::lock_guard guard{lock};
    std::erase_if(all, [](auto& entry) { return entry.second.expired(); });
    auto& known = all[{facts.st_dev, facts.st_ino}];
    auto claims = known.lock();
    if (!claims) known = claims = std::make_shared<volume_claims>();
    return claims;
  }

  /// The claim lasts as long as the result is kept.
  std::shared_ptr<const void> add(const std::string& user) {
    std::lock_guard guard{lock_};
    return {this, [self = shared_from_this(), at = users_.insert(user)](const void*) {
              std::lock_guard releasing{self->lock_};
              self->users_.erase(at);
              self->released_.notify_all();
            }};
  }

  /// Waits briefly for others to leave, because an instance releases its volumes just after its stop.
  bool is_only(const std::string& user) {
    std::unique_lock guard{lock_};
    return released_.wait_for(guard, std::chrono::seconds{5}, [&] { return users_.count(user) == users_.size(); });
  }

  std::mutex preparing; // held from reading the volume's ID map until the claim is added

private:
  std::mutex lock_;
  std::condition_variable released_;
  std::multiset<std::string> users_;
};

// Covers instances that were started before this process. One that has the disk only in its
// configuration is still waiting to attach it.
bool has_other_recorded_user(const snapshot& records, const volume_place& place, const std::string& user) {
  return std::ranges::any_of(running_users(records, place), [&](auto& other) {
    auto& project = other.first;
    auto status = load<schema::InstanceStatus>(records, table::statuses, in_project(project, other.second));
    if (!status || instance_key(project, other.second) == user) return false;
    auto devices = status->read([](auto s) { return s.getMonitor() > 0 ? to_map(s.getDevices()) : device_map{}; });
    return std::ranges::any_of(devices, [&](auto& each) { return is_disk_of(records, project, each.second, place); });
  });
}

} // namespace

outcome<volume_user> volume_user_of(const services& with, const std::string& key, schema::InstanceType type,
                                    const id_range& ids, const config_map& config) {
  // A VM's file server uses the first range of the default container map. With that map both can share a volume.
  bool vm = type == schema::InstanceType::VIRTUAL_MACHINE;
  auto maps = TRY(maps_of(ids, vm ? id_exceptions(with.ids, ids, {}) : std::string{get(config, "raw.idmap")}));
  return volume_user{key, std::move(maps)};
}

outcome<void> prepare_root_ids(services& with, const volume_user& user, const config_map& config, root_mount& root) {
  if (!root.lower.empty()) return {};
  auto end_sessions = [&] {
    with.driver(schema::InstanceType::CONTAINER).end_file_sessions(user.key);
    return outcome<void>{};
  };
  shift_conditions conditions{is_true(get(config, "security.protection.shift")), end_sessions};
  root.shifted_on_disk = TRY(prepare_disk_ids(root.path, false, user.maps, conditions));
  return {};
}

outcome<void> prepare_volume_ids(const services& with, const volume_place& place, const config_map& config,
                                 const volume_user& user, disk_volume& volume,
                                 const std::function<bool()>& is_used_elsewhere) {
  auto& directory = volume.where.path;
  auto claims = TRY(volume_claims::of(directory));
  auto check_exclusive = [&]() -> outcome<void> {
    bool is_shared = is_used_elsewhere && is_used_elsewhere();
    if (!is_shared && !has_other_recorded_user(with.db.read(), place, user.key) && claims->is_only(user.key)) {
      with.containers.end_file_sessions(volume_pin(place.pool, place.volume("filesystem")));
      return {};
    }
    return fail(fault::in_use, "Storage volume \"" + place.name +
                                   "\" is in use by an instance with a different ID map, and its IDs on disk can match "
                                   "only one; stop that instance, or give both the same ID map");
  };
  bool never_shifted = is_true(get(config, "security.shifted"));
  if (never_shifted && !user.maps.uids.empty()) {
    bool can_map = TRY(supports_idmapped_mounts(directory));
    if (!can_map)
      return fail(fault::unsupported, "Storage volume \"" + place.name +
                                          "\" has security.shifted=true, but the file system of its pool does not "
                                          "support idmapped mounts");
  }
  std::lock_guard guard{claims->preparing};
  if (is_true(get(config, "security.unmapped"))) {
    TRY(disk_idmap_of(volume.where, true)); // fails if a shift is incomplete
    volume.idmapped = false;
  } else {
    auto wanted = never_shifted ? id_maps{} : user.maps;
    bool shifted = TRY(prepare_disk_ids(directory, true, wanted, {.make_exclusive = check_exclusive}));
    volume.idmapped = !shifted;
  }
  volume.claim = claims->add(user.key);
  return {};
}

outcome<std::shared_ptr<const void>> hold_volume_ids(const root_mount& volume) {
  auto claims = TRY(volume_claims::of(volume.path));
  std::lock_guard guard{claims->preparing};
  return claims->add(""); // no instance has this key
}

} // namespace troupe
