#include "backends/transfer/changed_files.hpp"

#include "backends/storage/pool_layout.hpp"
#include "backends/storage/tree.hpp"
#include "backends/storage/tree_walk.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <ctime>
#include <linux/openat2.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace troupe {
namespace {

// A file that has changed this recently may change again within the same tick of its file system's clock.
constexpr time_t settled_after_seconds = 2;
constexpr time_t outdated_time = 19'876'543; // neither 0 nor 1, which reproducible builds use

// A directory's time of change is left out: it also changes with a socket, which a proxy removes at the stop.
outcome<uint64_t> digest_of_entry(const tree_entry& entry, const struct stat& facts) {
  auto identity = std::to_string(facts.st_ino) + '/' + entry.name + '/';
  if (!S_ISDIR(facts.st_mode))
    return std::hash<std::string>{}(identity + std::to_string(facts.st_ctim.tv_sec) + ' ' +
                                    std::to_string(facts.st_ctim.tv_nsec));
  struct stat parent {};
  if (::fstat(entry.parent, &parent) != 0) return fail_errno(errno, "Cannot look at a directory of the instance");
  for (uint64_t one : std::initializer_list<uint64_t>{parent.st_ino, facts.st_mode, facts.st_uid, facts.st_gid})
    identity += ' ' + std::to_string(one);
  return std::hash<std::string>{}(identity);
}

} // namespace

outcome<std::string> changed_files::find(unique_fd tree) {
  std::string out, directory;
  std::vector<size_t> unchanged;
  auto settled_before = ::time(nullptr) - settled_after_seconds;
  auto visit = [&](const tree_entry& entry) -> outcome<unique_fd> {
    struct stat facts {};
    if (::fstatat(entry.parent, entry.name, &facts, AT_SYMLINK_NOFOLLOW) != 0)
      return errno == ENOENT ? outcome<unique_fd>{} : fail_errno(errno, "Cannot look at a file of the instance");
    if (S_ISDIR(facts.st_mode)) {
      // The files of a directory that is gone are missing from `unchanged`, and so count as changed next time.
      unique_fd below{open_below(entry.parent, entry.name, O_RDONLY)};
      if (below) directory.append(entry.name) += '/';
      return below;
    }
    if (!S_ISREG(facts.st_mode)) return unique_fd{};
    auto path = directory + entry.name + '\0';
    auto digest =
        std::hash<std::string>{}(path + std::to_string(facts.st_ino) + ' ' + std::to_string(facts.st_ctim.tv_sec) +
                                 ' ' + std::to_string(facts.st_ctim.tv_nsec));
    if (!std::ranges::binary_search(unchanged_, digest)) out += path;
    if (facts.st_ctim.tv_sec < settled_before) unchanged.push_back(digest);
    return unique_fd{};
  };
  auto leave = [&](const tree_entry& entry, int) {
    if (entry.parent >= 0) directory.resize(directory.size() - std::string_view{entry.name}.size() - 1);
    return outcome<void>{};
  };
  unique_fd top{::openat(tree.get(), ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
  if (!top) return fail_errno(errno, "Cannot open the instance's files");
  TRY(walk_tree(std::move(top), visit, leave));
  std::ranges::sort(unchanged);
  unchanged_ = std::move(unchanged);
  return out;
}

outcome<uint64_t> digest_of_changes(const std::string& volume, const char* top) {
  uint64_t sum = 0;
  auto visit = [&](const tree_entry& entry) -> outcome<unique_fd> {
    struct stat facts {};
    if (::fstatat(entry.parent, entry.name, &facts, AT_SYMLINK_NOFOLLOW) != 0)
      return errno == ENOENT ? outcome<unique_fd>{} : fail_errno(errno, "Cannot look at a file of the instance");
    if (!S_ISSOCK(facts.st_mode)) sum += TRY(digest_of_entry(entry, facts));
    if (!S_ISDIR(facts.st_mode)) return unique_fd{};
    unique_fd below{open_below(entry.parent, entry.name, O_RDONLY)};
    if (!below && errno != ENOENT) return fail_errno(errno, "Cannot open a directory of the instance");
    return below;
  };
  auto directory = TRY(open_directory(volume));
  if (::syncfs(directory.get()) != 0) return fail_errno(errno, "Cannot write the instance's files to the disk");
  if (auto tree = TRY(visit({directory.get(), top, DT_DIR}))) TRY(walk_tree(std::move(tree), visit));
  return std::max<uint64_t>(sum, 1);
}

outcome<void> mark_as_outdated(const unique_fd& tree, std::string_view paths) {
  open_how how{.flags = O_PATH | O_NOFOLLOW | O_CLOEXEC, .resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS};
  const timespec times[] = {{0, UTIME_OMIT}, {outdated_time, 0}};
  for (auto path : split_nonempty(paths, '\0')) {
    unique_fd file{static_cast<int>(::syscall(SYS_openat2, tree.get(), std::string{path}.c_str(), &how, sizeof how))};
    if (!file && (errno == ENOENT || errno == ENOTDIR || errno == ELOOP || errno == ENAMETOOLONG)) continue;
    if (!file || ::utimensat(file.get(), "", times, AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW) != 0)
      return fail_errno(errno, "Cannot mark a file of the instance as changed");
  }
  return {};
}

} // namespace troupe
