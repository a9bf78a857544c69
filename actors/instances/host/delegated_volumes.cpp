#include "actors/instances/host/delegated_volumes.hpp"

#include "actors/config/device_options.hpp"
#include "actors/projects/policy.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/records/volume_records.hpp"
#include "actors/storage/pools.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <cerrno>
#include <sys/stat.h>
#include <sys/sysmacros.h>

namespace troupe {
namespace {

constexpr const char* zfs_device = "/dev/zfs";

outcome<std::string> dataset_of_disk(const services& with, const std::string& project, const config_map& disk,
                                     const std::string& key) {
  std::string pool{get(disk, "pool")};
  auto driver = await_driver(with, pool);
  if (!driver || !(*driver)->traits().mounts) return {}; // a required disk has failed the start already
  if (is_root(disk)) return (*driver)->delegate_volume({"containers", key});
  auto place = volume_of_disk(with.db.read(), project, disk);
  auto record = find_volume(with.db.read(), place);
  if (!record || content_of(*record) != "filesystem") return {};
  auto dataset = TRY((*driver)->delegate_volume(volume_named(place.volume("filesystem"))));
  // The dataset would let the container write, and reach all of the volume.
  return is_true(get(disk, "readonly")) || !disk_source_of(disk).path.empty() ? "" : dataset;
}

outcome<void> add_zfs_device(boot_plan& plan) {
  if (std::ranges::count(plan.nodes, zfs_device, &node_plan::path) > 0) return {};
  struct stat found {};
  if (stat(zfs_device, &found) != 0) return fail_errno(errno, std::string{"Cannot find "} + zfs_device);
  plan.nodes.push_back({"zfs.delegate", zfs_device, 'c', major(found.st_rdev), minor(found.st_rdev), 0666});
  return {};
}

} // namespace

outcome<void> delegate_volumes(const services& with, schema::InstanceSpec::Reader spec, const device_map& devices,
                               boot_plan& plan) {
  auto project = text(spec.getProject());
  for (auto& [name, device] : devices) {
    if (get(device, "type") != "disk" || get(device, "pool").empty()) continue;
    auto dataset = TRY(dataset_of_disk(with, project, device, plan.key));
    if (!dataset.empty() && std::ranges::count(plan.datasets, dataset) == 0) plan.datasets.push_back(dataset);
  }
  if (plan.datasets.empty()) return {};
  if (plan.ids.size == 0)
    return fail(fault::invalid,
                "A privileged container cannot use zfs.delegate: it would control all of the host's ZFS");
  TRY(check_delegation_allowed(find_project(with.db.read(), project)));
  return add_zfs_device(plan);
}

} // namespace troupe
