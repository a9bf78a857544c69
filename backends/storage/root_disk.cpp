#include "backends/storage/root_disk.hpp"

#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <limits>
#include <linux/fs.h>
#include <sys/ioctl.h>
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

} // namespace

outcome<void> write_nonzero(int target, std::string_view data, uint64_t at) {
  constexpr size_t block = 4096;
  auto is_zero = [&](size_t from) {
    auto piece = data.substr(from, block);
    return piece[0] == 0 && std::memcmp(piece.data(), piece.data() + 1, piece.size() - 1) == 0;
  };
  for (size_t begin = 0, end = 0; begin < data.size(); begin = end + block) {
    for (end = begin; end < data.size() && !is_zero(end);) end += block;
    TRY(write_all(target, data.substr(begin, end - begin), "the disk", at + begin));
  }
  return {};
}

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

outcome<uint64_t> disk_size(const unique_fd& disk) {
  struct stat facts;
  uint64_t bytes = 0;
  if (fstat(disk.get(), &facts) != 0 || (S_ISBLK(facts.st_mode) && ioctl(disk.get(), BLKGETSIZE64, &bytes) != 0))
    return fail_errno(errno, "Cannot get the size of a disk");
  if (S_ISBLK(facts.st_mode)) return bytes;
  if (!S_ISREG(facts.st_mode)) return fail(fault::corrupt, "A disk is neither a regular file nor a block device");
  return static_cast<uint64_t>(facts.st_size);
}

outcome<void> copy_disk(const unique_fd& source, const unique_fd& target, const cancel_token* stop) {
  auto size = TRY(disk_size(source));
  if (ioctl(target.get(), FICLONE, source.get()) == 0) return {};
  std::string buffer(1 << 20, 0);
  for (uint64_t at = 0; at < size;) {
    if (stop && stop->cancelled()) return fail(fault::cancelled, "The copy was cancelled");
    auto data = lseek(source.get(), static_cast<off_t>(at), SEEK_DATA); // block devices do not answer this
    if (data < 0 && errno == ENXIO) break;
    if (data > 0) at = static_cast<uint64_t>(data);
    auto got = pread(source.get(), buffer.data(), std::min<uint64_t>(buffer.size(), size - at), static_cast<off_t>(at));
    if (got <= 0) return fail_errno(got < 0 ? errno : EIO, "Cannot read the disk");
    TRY(write_nonzero(target.get(), {buffer.data(), static_cast<size_t>(got)}, at));
    at += static_cast<uint64_t>(got);
  }
  return {};
}

outcome<uint64_t> root_disk_size(const std::string& path) {
  auto disk = open_disk(path, O_RDONLY);
  return disk ? disk_size(*disk) : tl::unexpected{disk.error()};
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
  auto now = disk_size(*disk);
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
