#include "backends/transfer/received_volume.hpp"

#include "backends/image/backup_limits.hpp"
#include "backends/image/image_files.hpp"
#include "backends/image/unpack_rules.hpp"
#include "backends/storage/ids/disk_ids.hpp"
#include "backends/storage/pool_layout.hpp"
#include "backends/storage/pool_volumes.hpp"
#include "messages/try.hpp"

#include <cerrno>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe {
namespace {

bool is_file(const unique_fd& volume, const char* name) {
  struct stat facts {};
  return fstatat(volume.get(), name, &facts, AT_SYMLINK_NOFOLLOW) == 0 && S_ISREG(facts.st_mode);
}

// Files that QEMU is given: a device node of that name would be the host's.
outcome<void> check_machine(const unique_fd& volume) {
  if (!is_file(volume, "nvram") && faccessat(volume.get(), "nvram", F_OK, AT_SYMLINK_NOFOLLOW) == 0)
    return fail(fault::invalid, "The firmware variables in the received volume are not a regular file");
  return {};
}

outcome<void> check_container(const unique_fd& volume) {
  unique_fd root{openat(volume.get(), "rootfs", O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)};
  return root ? outcome<void>{} : fail(fault::invalid, "The received volume has no directory rootfs");
}

// LXD gives a container without an image no rootfs.
outcome<void> complete_empty_container(const std::string& directory) {
  auto names = TRY(read_names(directory));
  std::erase(names, "lost+found");
  if (names != std::vector<std::string>{"backup.yaml"}) return {};
  return make_root(directory, {"containers", ""});
}

} // namespace

outcome<void> check_received(const std::string& directory, backup_kind kind) {
  if (!layout_of(kind).is_instance) return {};
  auto volume = TRY(open_directory(directory));
  return kind == backup_kind::machine ? check_machine(volume) : check_container(volume);
}

outcome<std::optional<std::string>> settle_received(const std::string& directory, backup_kind kind,
                                                    const std::string& idmap) {
  if (kind == backup_kind::container) TRY(complete_empty_container(directory));
  TRY(check_received(directory, kind));
  if (!layout_of(kind).has_disk) TRY(write_disk_idmap(directory, kind == backup_kind::volume, idmap));
  if (!layout_of(kind).is_instance) return std::nullopt;
  auto volume = open_directory(directory);
  if (!volume) return tl::unexpected{volume.error()};
  unique_fd file{openat(volume->get(), "backup.yaml", O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)};
  if (!file && errno == ENOENT) return std::nullopt;
  struct stat facts {};
  if (!file || fstat(file.get(), &facts) != 0 || !S_ISREG(facts.st_mode))
    return fail(fault::invalid, "The backup.yaml is not a regular file");
  if (static_cast<uint64_t>(facts.st_size) > backup_yaml_bytes_max)
    return fail(fault::too_large, "The backup.yaml is larger than 64 MiB");
  std::string text(static_cast<size_t>(facts.st_size), '\0');
  auto got = read_at(file, 0, text.data(), text.size());
  if (!got) return tl::unexpected{got.error()};
  text.resize(*got);
  if (unlinkat(volume->get(), "backup.yaml", 0) != 0) return fail_errno(errno, "Cannot remove the backup.yaml");
  return text;
}

} // namespace troupe
