#include "backends/image/disk_repack.hpp"

#include "backends/image/disk_convert.hpp"
#include "backends/image/helper_call.hpp"
#include "backends/image/unpack_rules.hpp"

#include <cerrno>
#include <cstdlib>
#include <fcntl.h>
#include <unistd.h>

namespace troupe {
namespace {

/// Opened anew: only what was opened by a name can be shown to the confined helper.
outcome<unique_fd> name_file(const unique_fd& file, const std::string& path) {
  auto self = "/proc/self/fd/" + std::to_string(file.get());
  bool linked = ::linkat(AT_FDCWD, self.c_str(), AT_FDCWD, path.c_str(), AT_SYMLINK_FOLLOW) == 0;
  unique_fd out{linked ? ::open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_CLOEXEC) : -1};
  if (!out) return fail_errno(errno, "Cannot link the disk to " + path);
  return out;
}

} // namespace

outcome<void> to_qcow2(const unique_fd& disk, const std::string& format, uint64_t size, const unique_fd& into,
                       const progress_sink& progress, const cancel_token* stop) {
  auto program = helper_program("troupe-convert");
  if (!program) return tl::unexpected{program.error()};
  const uint64_t room = size + size / 64 + (64 << 20); // what cannot be packed grows by qcow2's own tables
  return convert_disk(disk, into, {*program, format, "qcow2", room}, progress, stop);
}

outcome<unique_fd> repack_disk(const unique_fd& disk, const std::string& format, const std::string& spool,
                               const progress_sink& progress, const cancel_token* stop) {
  auto path = spool + "/disk.XXXXXX";
  unique_fd packed{::mkostemp(path.data(), O_CLOEXEC)};
  if (!packed) return fail_errno(errno, "Cannot create a file in " + spool);
  auto source = name_file(disk, path + ".source");
  auto done = source ? to_qcow2(*source, format, unpack_limits{}.disk_max, packed, progress, stop)
                     : tl::unexpected{source.error()};
  ::unlink((path + ".source").c_str());
  ::unlink(path.c_str());
  return done ? outcome<unique_fd>{std::move(packed)} : tl::unexpected{done.error()};
}

} // namespace troupe
