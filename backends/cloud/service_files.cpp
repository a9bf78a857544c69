#include "backends/cloud/service_files.hpp"

#include "backends/host/replace_file.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <filesystem>
#include <sys/file.h>
#include <sys/stat.h>

namespace troupe::cloud {

outcome<void> ensure_directory(const std::string& path, mode_t mode, file_owner owner) {
  if (path_exists(path)) return {};
  auto draft = path + ".new";
  if ((::mkdir(draft.c_str(), mode) != 0 && errno != EEXIST) || ::chmod(draft.c_str(), mode) != 0 ||
      ::chown(draft.c_str(), owner.user, owner.group) != 0 || ::rename(draft.c_str(), path.c_str()) != 0)
    return fail_errno(errno, "Cannot create " + path);
  return sync_folder_of(path);
}

// The directory may belong to a service, so no link in it is followed.
outcome<void> ensure_file(const std::string& path, const std::string& content, mode_t mode, file_owner owner) {
  if (auto now = open_path(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK); now && read_all(now->get(), path) == content)
    return {};
  auto draft = path + ".new";
  ::unlink(draft.c_str());
  auto file = TRY(open_path(draft, O_WRONLY | O_CREAT | O_EXCL));
  TRY(write_all(file.get(), content, path));
  if (::fchmod(file.get(), mode) != 0 || ::fchown(file.get(), owner.user, owner.group) != 0 ||
      ::fsync(file.get()) != 0 || ::rename(draft.c_str(), path.c_str()) != 0)
    return fail_errno(errno, "Cannot write " + path);
  return sync_folder_of(path);
}

bool path_exists(const std::string& path) { return ::access(path.c_str(), F_OK) == 0; }

outcome<void> remove_path(const std::string& path) {
  std::error_code failed;
  std::filesystem::remove_all(path, failed);
  if (failed) return fail_errno(failed.value(), "Cannot remove " + path);
  return {};
}

outcome<void> publish(const std::string& draft, const std::string& path) {
  std::vector<std::string> parts{draft};
  std::error_code is_file;
  for (auto& entry : std::filesystem::recursive_directory_iterator{draft, is_file}) parts.push_back(entry.path());
  for (auto& part : parts)
    if (auto file = TRY(open_path(part, O_RDONLY | O_NOFOLLOW)); ::fsync(file.get()) != 0)
      return fail_errno(errno, "Cannot sync " + part);
  if (::rename(draft.c_str(), path.c_str()) != 0) return fail_errno(errno, "Cannot create " + path);
  return sync_folder_of(path);
}

outcome<unique_fd> try_lock(const std::string& path) {
  auto file = TRY(open_path(path, O_RDONLY | O_CREAT));
  if (::flock(file.get(), LOCK_EX | LOCK_NB) == 0) return file;
  return fail(fault::unavailable, "A program that an earlier daemon has started still holds " + path);
}

std::string newest_control_data(const std::string& directory, uint32_t last_serial, const std::string& name) {
  for (auto serial = last_serial; serial > 0; --serial)
    if (auto path = directory + "/control-" + std::to_string(serial) + '/' + name; path_exists(path)) return path;
  return {};
}

} // namespace troupe::cloud
