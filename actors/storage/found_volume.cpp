#include "actors/storage/found_volume.hpp"

#include "backends/image/volume_metadata.hpp"

#include <cerrno>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe {
namespace {

constexpr mode_t nothing = 0;

// What lies there, by the path that the daemon and its helpers take.
mode_t kind_of(const std::string& path) {
  struct stat found;
  return lstat(path.c_str(), &found) == 0 ? found.st_mode & S_IFMT : nothing;
}

bool is_overlay_good(const root_mount& root) {
  auto written = kind_of(root.upper + "/rootfs");
  return kind_of(root.upper) == S_IFDIR && kind_of(root.work) == S_IFDIR && kind_of(root.path) == S_IFDIR &&
         kind_of(root.lower) == S_IFDIR && kind_of(root.lower + "/rootfs") == S_IFDIR &&
         (written == S_IFDIR || written == nothing);
}

bool is_good(const volume_id& volume, const root_mount& root) {
  if (root.folder.empty()) return kind_of(root.disk) == S_IFBLK;
  if (kind_of(root.folder) != S_IFDIR) return false;
  if (volume.kind == "custom") return true;
  if (!root.disk.empty()) {
    auto variables = kind_of(root.path + "/nvram"); // of the firmware
    return kind_of(root.disk) == (root.disk_part.empty() ? S_IFREG : S_IFBLK) &&
           (variables == S_IFREG || variables == nothing);
  }
  return root.lower.empty() ? kind_of(root.path + "/rootfs") == S_IFDIR : is_overlay_good(root);
}

// As new ones are. Snapshots lie in a folder that only root enters.
outcome<void> close_to_others(const std::string& folder) {
  unique_fd fd{open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)};
  if (fd && fchown(fd.get(), 0, 0) == 0 && fchmod(fd.get(), 0700) == 0) return {};
  return fail_errno(errno, "Cannot restrict access to " + folder);
}

} // namespace

outcome<void> check_metadata(storage_driver& driver, const volume_id& volume) {
  auto root = driver.use(volume);
  if (!root) return tl::unexpected{root.error()};
  auto opened = volume_metadata::open(*root);
  if (!opened) return tl::unexpected{opened.error()};
  auto read = opened->read();
  return read || read.error().code == fault::not_found ? outcome<void>{} : tl::unexpected{read.error()};
}

outcome<void> check_found(storage_driver& driver, const volume_id& volume) {
  auto root = driver.use(volume);
  if (!root) return tl::unexpected{root.error()};
  if (!is_good(volume, *root))
    return fail(fault::invalid,
                "The volume " + volume.kind + '/' + volume.name + " does not have the layout that this server expects");
  if (volume.kind == "custom" || volume.kind == "disks") return {};
  if (volume.kind != "snapshots")
    if (auto closed = close_to_others(root->folder); !closed) return closed;
  return check_metadata(driver, volume);
}

} // namespace troupe
