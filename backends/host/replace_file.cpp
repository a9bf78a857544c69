#include "backends/host/replace_file.hpp"

#include <cerrno>
#include <cstdio>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe {

outcome<void> replace_file(const std::string& path, const std::string& content) {
  auto fresh = path + ".new";
  unique_fd fd{::open(fresh.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600)};
  if (!fd || ::write(fd.get(), content.data(), content.size()) != static_cast<ssize_t>(content.size()) ||
      ::rename(fresh.c_str(), path.c_str()) < 0)
    return fail_errno(errno, "Cannot write " + path);
  return {};
}

outcome<void> sync_folder(int folder, const std::string& path) {
  if (::fsync(folder) != 0) return fail_errno(errno, "Cannot sync the directory " + path);
  return {};
}

outcome<void> sync_folder(const std::string& path) {
  unique_fd folder{::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
  return folder ? sync_folder(folder.get(), path) : fail_errno(errno, "Cannot open " + path);
}

outcome<void> sync_folder_of(const std::string& path) { return sync_folder(path.substr(0, path.rfind('/'))); }

outcome<unique_fd> open_own_folder(const std::string& path) {
  if (::mkdir(path.c_str(), 0700) == 0) {
    if (auto synced = sync_folder_of(path); !synced) return tl::unexpected{synced.error()};
  } else if (errno != EEXIST) {
    return fail_errno(errno, "Cannot create " + path);
  }
  unique_fd folder{::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
  if (!folder) return fail_errno(errno, "Cannot open " + path);
  return folder;
}

} // namespace troupe
