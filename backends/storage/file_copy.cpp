#include "backends/storage/file_copy.hpp"

#include "backends/host/nfs.hpp"
#include "backends/storage/writeback.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <cstring>
#include <linux/fs.h>
#include <memory>
#include <sys/ioctl.h>
#include <sys/sendfile.h>
#include <sys/xattr.h>
#include <unistd.h>

namespace troupe {
namespace {

constexpr off_t copy_buffer_size = 256 << 10;

int copy_by_hand(int in, int out, off_t at, off_t end) {
  const auto size = std::min(end - at, copy_buffer_size);
  auto buffer = std::make_unique_for_overwrite<char[]>(static_cast<size_t>(size));
  while (at < end) {
    auto want = std::min(end - at, size);
    auto got = pread(in, buffer.get(), static_cast<size_t>(want), at);
    if (got <= 0) return got == 0 ? 0 : errno;
    for (ssize_t done = 0; done < got;) {
      auto put = pwrite(out, buffer.get() + done, static_cast<size_t>(got - done), at + done);
      if (put < 0) return errno;
      done += put;
    }
    at += got;
  }
  return 0;
}

// Between two kinds of file system, which copy_file_range refuses. It saves the copy through our own buffer.
ssize_t send_range(int in, int out, off_t at, size_t size) {
  return lseek(out, at, SEEK_SET) == at ? sendfile(out, in, &at, size) : -1;
}

int copy_range(int in, int out, off_t at, off_t end, const cancel_token* stop) {
  constexpr off_t step = 64 << 20; // between two looks at `stop`
  const bool on_nfs = is_on_nfs(out);
  while (at < end) {
    if (stop && stop->cancelled()) return ECANCELED;
    off_t from = at, to = at;
    auto size = std::min(end - at, step);
    auto done = on_nfs ? -1 : copy_file_range(in, &from, out, &to, static_cast<size_t>(size), 0);
    if (done < 0 && !on_nfs && errno == EXDEV) done = send_range(in, out, at, static_cast<size_t>(size));
    if (done == 0) return 0; // the file became shorter meanwhile
    if (done < 0 && (on_nfs || errno == EXDEV || errno == EINVAL || errno == EOPNOTSUPP || errno == ENOSYS)) {
      if (int error = copy_by_hand(in, out, at, at + size); error != 0) return error;
      done = size;
    }
    if (done < 0) return errno;
    if (done >= early_writeback_min) start_writeback(out);
    at += done;
  }
  return 0;
}

int copy_data(int in, int out, const struct stat& facts, const cancel_token* stop) {
  const off_t size = facts.st_size;
  if (size == 0 || ioctl(out, FICLONE, in) == 0) return 0;
  // Most files are small and have no holes, and looking for these costs as much as the copy.
  if (size <= copy_buffer_size && facts.st_blocks * 512 >= size) return copy_range(in, out, 0, size, stop);
  if (ftruncate(out, size) != 0) return errno;
  for (off_t at = 0; at < size;) {
    off_t data = lseek(in, at, SEEK_DATA);
    if (data < 0 && errno == ENXIO) return 0;
    if (data < 0) data = at; // holes cannot be asked for here
    off_t hole = lseek(in, data, SEEK_HOLE);
    if (hole <= data) hole = size;
    if (int error = copy_range(in, out, data, hole, stop); error != 0) return error;
    at = hole;
  }
  return 0;
}

// These belong to one file system or to the host's security module. A target that refuses one keeps its own.
bool is_host_attribute(std::string_view attribute) {
  constexpr std::string_view prefixes[] = {"btrfs.", "system.nfs4_", "security.selinux", "security.SMACK64",
                                           "security.evm"};
  return std::ranges::any_of(prefixes, [&](auto prefix) { return attribute.starts_with(prefix); });
}

/// `set` works like fsetxattr.
template <class Set>
outcome<void> copy_xattrs(int source, const char* name, Set set) {
  // The name in /proc leads to that inode and no further, also for an O_PATH descriptor of a symbolic link.
  auto from = "/proc/self/fd/" + std::to_string(source);
  auto length = flistxattr(source, nullptr, 0);
  if (length < 0 && errno == EBADF) length = listxattr(from.c_str(), nullptr, 0);
  if (length <= 0) return length == 0 || errno == ENOTSUP ? outcome<void>{} : copy_error(name);
  std::string names(XATTR_LIST_MAX, 0), value(XATTR_SIZE_MAX, 0);
  length = listxattr(from.c_str(), names.data(), names.size());
  if (length < 0) return copy_error(name);
  for (const char* at = names.data(); at < names.data() + length; at += std::strlen(at) + 1) {
    if (std::string_view{at} == "trusted.troupe.maker") continue; // describes only the source volume
    auto size = getxattr(from.c_str(), at, value.data(), value.size());
    if (size < 0 && errno == ENODATA) continue;
    if (size >= 0 && set(at, value.data(), static_cast<size_t>(size)) == 0) continue;
    int problem = errno;
    if (is_host_attribute(at) && (problem == ENOTSUP || problem == EINVAL || problem == EPERM)) continue;
    return fail_errno(problem, std::string{"Cannot copy the extended attribute "} + at + " of " + name);
  }
  return {};
}

} // namespace

tl::unexpected<error> copy_error(const char* name, int number) {
  if (number == ECANCELED) return fail(fault::cancelled, "The copy was cancelled");
  return fail_errno(number, std::string{"Cannot copy "} + name);
}

outcome<void> copy_regular_file(int from, const struct stat& facts, int to, const char* name,
                                const cancel_token* stop) {
  if (int number = copy_data(from, to, facts, stop); number != 0) return copy_error(name, number);
  return copy_attributes(from, facts, to, name);
}

// The owner first: changing it drops capabilities and set-id bits. Times last: everything else changes them.
outcome<void> copy_attributes(int from, const struct stat& facts, int to, const char* name) {
  if (fchown(to, facts.st_uid, facts.st_gid) != 0 || fchmod(to, facts.st_mode & 07777) != 0) return copy_error(name);
  TRY(copy_xattrs(from, name,
                  [&](const char* key, const char* value, size_t size) { return fsetxattr(to, key, value, size, 0); }));
  timespec times[] = {facts.st_atim, facts.st_mtim};
  return futimens(to, times) == 0 ? outcome<void>{} : copy_error(name);
}

outcome<void> copy_attributes_in(int from, const struct stat& facts, int directory, const char* name) {
  if (fchownat(directory, name, facts.st_uid, facts.st_gid, AT_SYMLINK_NOFOLLOW) != 0) return copy_error(name);
  if (!S_ISLNK(facts.st_mode) && fchmodat(directory, name, facts.st_mode & 07777, 0) != 0) return copy_error(name);
  auto to = "/proc/self/fd/" + std::to_string(directory) + '/' + name;
  TRY(copy_xattrs(from, name, [&](const char* key, const char* value, size_t size) {
    return lsetxattr(to.c_str(), key, value, size, 0);
  }));
  timespec times[] = {facts.st_atim, facts.st_mtim};
  return utimensat(directory, name, times, AT_SYMLINK_NOFOLLOW) == 0 ? outcome<void>{} : copy_error(name);
}

} // namespace troupe
