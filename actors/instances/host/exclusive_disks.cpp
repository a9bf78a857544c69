#include "actors/instances/host/exclusive_disks.hpp"

#include "actors/instances/instance.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/mention_index.hpp"
#include "actors/records/volume_records.hpp"

#include <algorithm>
#include <mutex>

namespace troupe {
namespace {

// The records also know of other members, and of instances that were started before the daemon.
bool runs_elsewhere(const snapshot& records, const volume_place& place, const std::string& instance,
                    const config_map& device) {
  bool found = false;
  expander expand{records};
  auto check = [&](schema::InstanceSpec::Reader spec) {
    auto is_same = [&](const auto& other) {
      return is_exclusive_disk(other.second) && get(other.second, "source") == get(device, "source") &&
             is_disk_of(records, view(spec.getProject()), other.second, place);
    };
    auto key = instance_key(text(spec.getProject()), text(spec.getName()));
    auto state = expand.members().status_of(spec).read([](auto status) { return status.getState(); });
    found =
        key != instance &&
        (state == instance_state::RUNNING || state == instance_state::FROZEN || state == instance_state::STOPPING) &&
        std::ranges::any_of(expand(spec).devices, is_same);
    return !found;
  };
  scan_possible_users(
      records, table::instances, {table::custom_volumes, place.key()},
      [&](std::string_view, std::string_view bytes) { return spec_record::from_bytes(bytes).read(check); });
  return found;
}

/// Decides between starts that are not recorded yet. Returns the instance that has the path.
std::shared_ptr<const std::string> reserve_path(const std::string& path, const std::string& instance) {
  static std::mutex lock;
  static std::map<std::string, std::weak_ptr<const std::string>> reserved;
  const std::scoped_lock held{lock};
  std::erase_if(reserved, [](const auto& entry) { return entry.second.expired(); });
  auto holder = reserved[path].lock();
  if (!holder) reserved[path] = holder = std::make_shared<const std::string>(instance);
  return holder;
}

} // namespace

bool is_exclusive_disk(const config_map& device) {
  return is_custom_disk(device) && is_true(get(device, "exclusive")) && !is_true(get(device, "readonly"));
}

outcome<void> reserve_exclusive_disk(const snapshot& records, const std::string& home, const std::string& instance,
                                     const config_map& device, disk_volume& volume) {
  const auto place = volume_of_disk(home, device);
  auto holder = reserve_path(volume.where.path + '/' + std::string{disk_source_of(device).path}, instance);
  if (*holder != instance || runs_elsewhere(records, place, instance, device))
    return fail(fault::in_use, "Another instance runs with the exclusive volume \"" + place.name +
                                   "\"; stop that one, or attach a copy of the volume");
  auto both = std::pair{volume.claim, holder};
  volume.claim = std::make_shared<decltype(both)>(both);
  return {};
}

} // namespace troupe
