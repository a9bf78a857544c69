#include "net/small_file.hpp"

#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <cstdio>
#include <sys/stat.h>

namespace troupe {

outcome<bool> update_file(const std::string& path, const std::string& content, mode_t mode, gid_t group) {
  if (read_whole_file(path) == content) return false;
  auto fresh = path + ".new";
  auto file = TRY(open_path(fresh, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW));
  TRY(write_all(file.get(), content, path));
  if (::fchown(file.get(), static_cast<uid_t>(-1), group) != 0 || ::fchmod(file.get(), mode) != 0 ||
      ::rename(fresh.c_str(), path.c_str()) != 0)
    return fail_errno(errno, "Cannot write " + path);
  return true;
}

} // namespace troupe
