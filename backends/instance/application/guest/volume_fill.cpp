#include "backends/instance/application/guest/volume_fill.hpp"

#include "backends/instance/application/launch_paths.hpp"
#include "backends/storage/tree.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <algorithm>
#include <filesystem>
#include <sys/file.h>
#include <sys/stat.h>

namespace troupe::launch {
namespace {

namespace fs = std::filesystem;

constexpr const char *partial_copy = ".troupe-copying", *complete_copy = ".troupe-copied";

bool is_mount_point(const fs::path& path) {
  struct statx facts {};
  return statx(AT_FDCWD, path.c_str(), AT_SYMLINK_NOFOLLOW, 0, &facts) == 0 &&
         (facts.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
}

/// Whether it exists only because another disk is mounted at or below it.
bool leads_only_to_mounts(const fs::path& path) {
  return is_mount_point(path) ||
         (fs::is_directory(fs::symlink_status(path)) && access(path.c_str(), R_OK | X_OK) == 0 && !fs::is_empty(path) &&
          std::ranges::all_of(fs::directory_iterator{path}, leads_only_to_mounts));
}

// Another container that has the volume could plant a link to this one's files.
bool has_complete_copy(const fs::path& volume) { return fs::is_directory(fs::symlink_status(volume / complete_copy)); }

// Once an application has run, it owns the volume, and may hold locks on it.
bool needs_filling(const fs::path& volume) {
  return has_complete_copy(volume) || std::ranges::all_of(fs::directory_iterator{volume}, [](auto& entry) {
           return entry.path().filename() == partial_copy || leads_only_to_mounts(entry) ||
                  (entry.path().filename() == "lost+found" && fs::is_empty(entry));
         });
}

outcome<void> copy_from_image(const fs::path& volume, int directory) {
  TRY(remove_tree(directory, partial_copy));
  fs::remove(volume / "lost+found"); // databases refuse a directory that is not empty
  const auto source = image_path / volume.relative_path();
  struct stat own {
  }, wanted{};
  if (fstat(directory, &own) != 0) return fail_errno(errno, "Cannot read the volume at " + volume.string());
  const bool has_files = lstat(source.c_str(), &wanted) == 0 && S_ISDIR(wanted.st_mode) && !fs::is_empty(source);
  if (!S_ISDIR(wanted.st_mode) || (wanted.st_mode & 07777) == 0711) wanted.st_mode = 0755; // it is only a mount point
  const bool has_owner = own.st_uid != 0 || own.st_gid != 0;
  if (!has_owner &&
      (fchown(directory, wanted.st_uid, wanted.st_gid) != 0 || fchmod(directory, wanted.st_mode & 07777) != 0))
    return fail_errno(errno, "Cannot set the owner of the volume at " + volume.string());
  if (!has_files) return {};
  TRY(copy_tree(source, volume / partial_copy));
  if (syncfs(directory) != 0) return fail_errno(errno, "Cannot write the volume at " + volume.string());
  fs::rename(volume / partial_copy, volume / complete_copy);
  return {};
}

outcome<void> copy_owner_and_mode(const fs::path& from, const fs::path& to) {
  struct stat facts {};
  if (lstat(from.c_str(), &facts) != 0 || lchown(to.c_str(), facts.st_uid, facts.st_gid) != 0 ||
      chmod(to.c_str(), facts.st_mode & 07777) != 0)
    return fail_errno(errno, "Cannot set the owner of " + to.string());
  return {};
}

outcome<void> merge_copy(const fs::path& copy, const fs::path& into) {
  for (const auto& entry : std::vector<fs::path>{fs::directory_iterator{copy}, {}}) {
    const auto target = into / entry.filename();
    if (!fs::exists(fs::symlink_status(target)))
      fs::rename(entry, target);
    else if (is_mount_point(target))
      fs::remove_all(entry);
    else if (fs::is_directory(fs::symlink_status(target)) && fs::is_directory(fs::symlink_status(entry)))
      TRY(copy_owner_and_mode(entry, target).and_then([&] { return merge_copy(entry, target); }));
    else
      return fail(fault::already_exists,
                  "The volume has a file in the place of " + entry.string() + "; delete one of them");
  }
  fs::remove(copy);
  return {};
}

} // namespace

outcome<void> fill_empty_volume(const std::string& path) try {
  if (!fs::is_directory(path) || !needs_filling(path)) return {};
  const auto volume = fs::canonical(path);
  auto directory = TRY(open_path(volume, O_RDONLY | O_DIRECTORY));
  if (flock(directory.get(), LOCK_EX) != 0 && errno != EBADF)
    return fail_errno(errno, "Cannot lock the volume at " + path);
  if (needs_filling(volume) && !has_complete_copy(volume)) TRY(copy_from_image(volume, directory.get()));
  return has_complete_copy(volume) ? merge_copy(volume / complete_copy, volume) : outcome<void>{};
} catch (const fs::filesystem_error& problem) {
  return fail_errno(problem.code().value(), "Cannot fill the volume at " + path);
}

} // namespace troupe::launch
