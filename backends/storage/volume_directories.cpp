#include "backends/storage/volume_directories.hpp"

#include "backends/instance/beneath.hpp"
#include "backends/storage/ids/disk_ids.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <sys/stat.h>

namespace troupe {
namespace {

struct owner_on_disk {
  uint32_t uid, gid, mode;
};

outcome<owner_on_disk> owner_on_disk_of(const root_mount& volume, const config_map& initial) {
  auto uid = parse_number<uint32_t>(get(initial, "initial.uid", "0"));
  auto gid = parse_number<uint32_t>(get(initial, "initial.gid", "0"));
  auto mode = parse_number<uint32_t>(get(initial, "initial.mode", initial_directory_mode), 8);
  if (!uid || !gid || !mode) return fail(fault::invalid, "initial.uid, initial.gid and initial.mode must be numbers");
  auto maps = TRY(disk_maps_of(volume, true));
  return owner_on_disk{host_id(maps.uids, *uid), host_id(maps.gids, *gid), *mode};
}

outcome<void> set_directory_owner(int parent, const std::string& name, const owner_on_disk& owner) {
  unique_fd directory{::openat(parent, name.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)};
  bool done = directory && ::fchown(directory.get(), owner.uid, owner.gid) == 0 &&
              ::fchmod(directory.get(), owner.mode) == 0 && ::fsync(directory.get()) == 0;
  if (!done) return fail_errno(errno, "Cannot set the owner and mode of a directory in the storage volume");
  return {};
}

// Another instance may create it at the same time. A directory with the wrong owner would never be corrected.
outcome<void> create_owned_directory(int parent, const std::string& name, const owner_on_disk& owner) {
  if (::mkdirat(parent, name.c_str(), 0700) != 0) {
    if (errno == EEXIST) return {};
    return fail_errno(errno, "Cannot create the directory " + name + " in the storage volume");
  }
  auto owned = set_directory_owner(parent, name, owner);
  if (!owned) ::unlinkat(parent, name.c_str(), AT_REMOVEDIR);
  return owned;
}

outcome<unique_fd> open_in_volume(const root_mount& volume, const std::string& path) {
  auto opened = open_beneath(volume.path + path, volume.path, O_PATH);
  if (opened) return opened;
  if (errno == EXDEV) return fail(fault::invalid, "The symbolic link " + path + " leads out of the storage volume");
  return fail_errno(errno, "Cannot open " + path + " in the storage volume");
}

} // namespace

config_map initial_owner_in(const config_map& config) {
  config_map out;
  for (const auto* key : {"initial.uid", "initial.gid", "initial.mode"})
    if (auto value = get(config, key); !value.empty()) out.emplace(key, value);
  return out;
}

outcome<void> set_initial_owner(const root_mount& volume, const config_map& initial) {
  auto owner = TRY(owner_on_disk_of(volume, initial));
  auto top = TRY(open_in_volume(volume, "/"));
  return set_directory_owner(top.get(), ".", owner);
}

outcome<void> create_in_volume(const root_mount& volume, std::string_view path, const config_map& initial) {
  auto owner = TRY(owner_on_disk_of(volume, initial));
  auto parent = TRY(open_in_volume(volume, "/"));
  std::string reached;
  for (auto name : split_nonempty(path, '/')) {
    reached.append("/").append(name);
    if (auto found = open_in_volume(volume, reached); !found && found.error().code == fault::not_found)
      TRY(create_owned_directory(parent.get(), std::string{name}, owner));
    parent = TRY(open_in_volume(volume, reached));
  }
  return {};
}

} // namespace troupe
