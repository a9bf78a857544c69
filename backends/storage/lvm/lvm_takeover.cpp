#include "backends/storage/lvm/lvm_driver.hpp"
#include "backends/storage/lvm/lvm_store.hpp"
#include "backends/storage/managed/host_scans.hpp"
#include "messages/try.hpp"

#include <unistd.h>

#include <linux/loop.h>
#include <sys/ioctl.h>

namespace troupe {
namespace {

tl::unexpected<error> no_group(const config_map& config) {
  return fail(fault::not_found, "The volume group " + std::string{get(config, "lvm.vg_name")} + " is missing");
}

// LXD leaves its loop device attached, and the device would outlast the pool.
outcome<void> detach_when_unused(const std::string& file) {
  auto loop = TRY(attach_loop(file));
  loop_info64 status{};
  if (ioctl(loop.claim.get(), LOOP_GET_STATUS64, &status) != 0) return fail_errno(errno, "Cannot read " + loop.path);
  status.lo_flags |= LO_FLAGS_AUTOCLEAR;
  if (ioctl(loop.claim.get(), LOOP_SET_STATUS64, &status) != 0) return fail_errno(errno, "Cannot change " + loop.path);
  return {};
}

// Each volume is mounted and checked next, and one run of LVM for each would take longer.
outcome<void> activate_together(volume_group& group, std::span<const std::string> paths) {
  constexpr size_t per_run = 200;
  for (size_t at = 0; at < paths.size(); at += per_run) {
    std::vector<std::string> words{"lvchange", "--yes", "--activate", "y", "--ignoreactivationskip"};
    std::ranges::copy(paths.subspan(at, std::min(per_run, paths.size() - at)), std::back_inserter(words));
    TRY(group.change(std::move(words)));
  }
  return {};
}

} // namespace

// The tags of the group and of the thin pool let them go when the storage pool is deleted, as LXD would do.
outcome<void> lvm_store::adopt(const config_map& config, const std::string& catalog,
                               std::span<const foreign_part> parts) {
  if (!TRY(group_.find(config))) return no_group(config);
  if (get(config, "source") == loop_file_of(place_)) TRY(detach_when_unused(loop_file_of(place_)));
  auto tag = tag_of_pool(config);
  if (get(config, "source") == loop_file_of(place_) || get(config, "volatile.initial_source").starts_with('/'))
    TRY(group_.change({"vgchange", "--addtag", tag, group_.name()}));
  if (!thin_pool().empty() && !is_true(get(config, "lvm.vg.force_reuse")))
    TRY(group_.change({"lvchange", "--addtag", tag, group_.path_of(thin_pool())}));
  TRY(create(config, catalog));
  std::vector<std::string> paths;
  for (auto& part : parts) {
    auto name = lvm_name_of(group_.name(), part.name, part.handle.ends_with(disk_suffix));
    if (name.empty()) // the path would name the whole group
      return fail(fault::unsupported, "The logical volume of " + part.name.name + ' ' + part.name.snapshot +
                                          " has too long a name; rename the volume or its snapshot");
    auto path = group_.path_of(name);
    if (!part.is_snapshot || !thin_pool().empty()) paths.push_back(path); // a thick snapshot is active with its origin
    std::vector<std::string> words{"lvchange", "--addtag", std::string{part_tag} + part.handle, path};
    if (part.is_snapshot) words.insert(words.end(), {"--addtag", snapshot_tag});
    TRY(group_.change(std::move(words)));
    // LVM fails this for a volume that is writable already.
    if (part.needs_writing) static_cast<void>(group_.change({"lvchange", "--permission", "rw", path}));
  }
  TRY(activate_together(group_, paths));
  return load_parts();
}

outcome<bool> lvm_store::has_name(const foreign_part& part) {
  auto found = TRY(find_part(part.handle));
  bool is_disk = part.handle.ends_with(disk_suffix);
  auto owner = part.name;
  owner.snapshot.clear();
  return found.name == lvm_name_of(group_.name(), part.name, is_disk) &&
         (found.origin.empty() || TRY(find_part(found.origin)).name == lvm_name_of(group_.name(), owner, is_disk));
}

outcome<void> lvm_store::give_back(const config_map& config) {
  if (!TRY(group_.find(config))) return no_group(config);
  auto tag = tag_of_pool(config);
  std::vector<std::string> options{"lvchange", "--deltag", snapshot_tag, "--deltag", tag}, paths;
  for (auto volumes = TRY(group_.volumes()); auto& each : volumes) {
    bool is_ours = std::ranges::count(each.tags, tag) > 0;
    auto handle = each.tag(part_tag);
    if (!handle.empty()) options.insert(options.end(), {"--deltag", std::string{part_tag} + handle});
    if (each.name == catalog_volume && is_ours)
      TRY(group_.change({"lvremove", "--force", "--yes", group_.path_of(each.name)}));
    else if (is_ours || !handle.empty())
      paths.push_back(group_.path_of(each.name));
  }
  options.insert(options.end(), paths.begin(), paths.end());
  if (!paths.empty()) TRY(group_.change(std::move(options)));
  TRY(group_.change({"vgchange", "--deltag", tag, group_.name()}));
  remove_udev_rule(std::string{get(config, "volatile.fs_uuid")});
  // LXD finds a loop device by the name of its file, which is about to change.
  if (get(config, "source") == loop_file_of(place_)) TRY(group_.change({"vgchange", "--activate", "n", group_.name()}));
  group_.release();
  return {};
}

} // namespace troupe
