#include "backends/storage/root_disk.hpp"

#include <cerrno>
#include <fcntl.h>
#include <limits>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe {
namespace {

constexpr uint64_t sector = 512;

outcome<unique_fd> open_disk(const std::string& path, int flags) {
  unique_fd disk{open(path.c_str(), flags | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)};
  if (!disk) return fail_errno(errno, "Cannot open the disk " + path);
  return disk;
}

outcome<uint64_t> size_of(const unique_fd& disk, const std::string& path) {
  struct stat facts;
  if (fstat(disk.get(), &facts) != 0) return fail_errno(errno, "Cannot get the size of the disk " + path);
  if (!S_ISREG(facts.st_mode)) return fail(fault::corrupt, "The disk " + path + " is not a regular file");
  return static_cast<uint64_t>(facts.st_size);
}

} // namespace

outcome<unique_fd> make_root_disk(int directory) {
  unique_fd disk{openat(directory, root_disk_name, O_RDWR | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600)};
  if (!disk || fchmod(disk.get(), 0600) != 0) return fail_errno(errno, "Cannot create the disk of the volume");
  turn_off_cow(disk.get());
  return disk;
}

bool has_root_disk(const std::string& volume) noexcept {
  struct stat facts;
  return lstat((volume + '/' + root_disk_name).c_str(), &facts) == 0 && S_ISREG(facts.st_mode);
}

outcome<uint64_t> root_disk_size(const std::string& path) {
  auto disk = open_disk(path, O_RDONLY);
  return disk ? size_of(*disk, path) : tl::unexpected{disk.error()};
}

outcome<unique_fd> open_disk_at_rest(const std::string& path, bool still) {
  // QEMU's locks: byte 101 is locked by who writes, byte 201 by who does not let others write.
  constexpr off_t writes = 101, alone = 201;
  auto disk = open_disk(path, O_RDONLY);
  if (!disk || !still) return disk;
  struct flock lock {};
  lock.l_whence = SEEK_SET;
  lock.l_len = 1;
  lock.l_type = F_RDLCK;
  lock.l_start = alone;
  if (fcntl(disk->get(), F_OFD_SETLK, &lock) != 0) return fail_errno(errno, "Cannot lock the disk " + path);
  lock.l_type = F_WRLCK;
  lock.l_start = writes;
  if (fcntl(disk->get(), F_OFD_GETLK, &lock) != 0 || lock.l_type != F_UNLCK)
    return fail(fault::wrong_state, "A virtual machine writes to the disk " + path);
  return disk;
}

outcome<void> grow_root_disk(const std::string& path, uint64_t bytes) {
  if (bytes == 0) return {};
  if (bytes > static_cast<uint64_t>(std::numeric_limits<off_t>::max()) - sector)
    return fail(fault::invalid, "A disk cannot have " + std::to_string(bytes) + " bytes");
  bytes = (bytes + sector - 1) / sector * sector;
  auto disk = open_disk(path, O_RDWR);
  if (!disk) return tl::unexpected{disk.error()};
  auto now = size_of(*disk, path);
  if (!now) return tl::unexpected{now.error()};
  if (*now == bytes) return {};
  if (*now > bytes)
    return fail(fault::invalid, "A disk cannot shrink: it has " + std::to_string(*now) + " bytes, and " +
                                    std::to_string(bytes) + " were requested");
  if (ftruncate(disk->get(), static_cast<off_t>(bytes)) != 0)
    return errno == EFBIG
               ? fail(fault::invalid, "The file system cannot hold a disk of " + std::to_string(bytes) + " bytes")
               : fail_errno(errno, "Cannot grow the disk " + path);
  if (fsync(disk->get()) != 0) return fail_errno(errno, "Cannot write the size of the disk " + path);
  return {};
}

} // namespace troupe
