#include "backends/backup/stored_volume.hpp"

#include "backends/image/archives.hpp"
#include "backends/storage/boot_files.hpp"
#include "backends/storage/root_disk.hpp"
#include "backends/storage/tpm_state.hpp"
#include "backends/storage/tree_walk.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <climits>
#include <filesystem>
#include <fnmatch.h>
#include <nlohmann/json.hpp>
#include <sys/xattr.h>

namespace troupe {
namespace {

constexpr int directory_flags = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;

bool survives_json(const std::string& text) {
  return dump_json(nlohmann::json(text), {.on_bad_utf8 = bad_utf8::ignore}) ==
         dump_json(nlohmann::json(text), {.on_bad_utf8 = bad_utf8::replace});
}

// restic before 0.16.1 silently alters the target of a symlink that is not UTF-8.
outcome<void> check_link_target(const tree_entry& entry) {
  char target[PATH_MAX];
  auto size = readlinkat(entry.parent, entry.name, target, sizeof target);
  if (size < 0 || survives_json({target, static_cast<size_t>(size)})) return {};
  auto name = dump_json(nlohmann::json(entry.name), {.ascii_only = true, .on_bad_utf8 = bad_utf8::replace});
  return fail(fault::unsupported, "The target of the symlink " + name +
                                      " is not UTF-8, which restic can store only from version 0.16.1 on");
}

/// For an old restic: checks the symlinks, and adds up the sizes. `path`: of the directory in the snapshot.
outcome<void> inspect_tree(const std::string& directory, std::string path, backup_content& content) {
  auto visit = [&](const tree_entry& entry) -> outcome<unique_fd> {
    auto matches = [&](const auto& pattern) {
      return fnmatch(pattern.c_str(), (path + '/' + entry.name).c_str(), FNM_PATHNAME) == 0;
    };
    struct stat facts {};
    if (std::ranges::any_of(content.excluded, matches) ||
        fstatat(entry.parent, entry.name, &facts, AT_SYMLINK_NOFOLLOW) != 0)
      return unique_fd{};
    if (S_ISLNK(facts.st_mode)) TRY(check_link_target(entry));
    if (S_ISREG(facts.st_mode)) content.size += static_cast<uint64_t>(facts.st_size);
    unique_fd below{S_ISDIR(facts.st_mode) ? openat(entry.parent, entry.name, directory_flags) : -1};
    if (below) path.append("/").append(entry.name);
    return below;
  };
  return walk_tree(TRY(open_path(directory, directory_flags)), visit, [&](const tree_entry&, int) {
    path.resize(path.rfind('/'));
    return outcome<void>{};
  });
}

outcome<restic_mount> tree_mount(const archive_part& part, backup_content& content, const cancel_token& stop) {
  const auto& volume = *part.volume;
  bool is_overlay = !volume.lower.empty();
  if (volume.disk.empty() && !restic_is_at_least(16, 1, stop)) {
    TRY(inspect_tree(volume.written(), '/' + part.name, content));
    if (is_overlay) TRY(inspect_tree(volume.lower, '/' + part.name, content));
  }
  restic_mount out{(is_overlay ? "overlay=" : part.whole ? "volume=" : "instance=") + part.name, {}};
  out.first = TRY(open_path(volume.written(), directory_flags));
  if (is_overlay) out.second = TRY(open_path(volume.lower, directory_flags));
  return out;
}

bool is_plain_file(const std::filesystem::path& path) {
  struct stat facts {};
  return lstat(path.c_str(), &facts) == 0 && S_ISREG(facts.st_mode) && facts.st_nlink == 1;
}

bool has_only_plain_files(const std::filesystem::path& directory) {
  for (auto& entry : std::filesystem::recursive_directory_iterator{directory})
    if ((entry.is_symlink() || !entry.is_directory()) && !is_plain_file(entry)) return false;
  return true;
}

/// Validates what is beside rootfs, which the daemon reads, and gives it the names that it has in a volume.
outcome<void> settle_instance_files(const std::filesystem::path& volume, backup_kind kind) try {
  namespace fs = std::filesystem;
  for (auto& entry : std::vector<fs::directory_entry>{fs::directory_iterator{volume}, {}}) {
    auto name = entry.path().filename().string();
    bool is_directory = !entry.is_symlink() && entry.is_directory();
    if (is_directory && (name == "rootfs" || name == "lost+found")) continue;
    if (kind == backup_kind::machine && name == root_disk_name) continue;
    bool is_tpm = name.starts_with(tpm_prefix);
    bool is_valid = is_directory ? (is_tpm || name == "templates" || name == boot_folder) && has_only_plain_files(entry)
                                 : (name == "metadata.yaml" || name == "config.json" || name == "backup.yaml" ||
                                    name == "qemu.nvram") &&
                                       is_plain_file(entry);
    if (!is_valid) return fail(fault::invalid, "The backup has a file that does not belong in an instance's volume");
    if (name == "backup.yaml") fs::remove(entry);
    if (name == "qemu.nvram") fs::rename(entry, volume / "nvram");
    if (!is_tpm) continue;
    fs::create_directory(entry.path() / "state");
    fs::rename(entry.path() / tpm_state_file, entry.path() / "state" / tpm_state_file);
  }
  if (kind == backup_kind::container && !fs::is_directory(volume / "rootfs"))
    return fail(fault::invalid, "The backup has no rootfs");
  return {};
} catch (const std::filesystem::filesystem_error& problem) {
  return fail_errno(problem.code().value(), "Cannot restore the instance's files");
}

/// The attributes in which the pool records whose volume it is, and how its IDs are stored.
config_map marks_of(const unique_fd& directory) {
  std::string names(XATTR_LIST_MAX, 0), value(XATTR_SIZE_MAX, 0);
  names.resize(static_cast<size_t>(std::max<ssize_t>(flistxattr(directory.get(), names.data(), names.size()), 0)));
  config_map out;
  for (auto name : split_nonempty(names, '\0')) {
    if (!name.starts_with("trusted.troupe.")) continue;
    auto size = fgetxattr(directory.get(), std::string{name}.c_str(), value.data(), value.size());
    if (size >= 0) out.emplace(name, value.substr(0, static_cast<size_t>(size)));
  }
  return out;
}

outcome<void> reset_marks(const unique_fd& directory, const config_map& marks) {
  bool is_done = true;
  for (auto& [name, value] : marks_of(directory)) is_done &= fremovexattr(directory.get(), name.c_str()) == 0;
  for (auto& [name, value] : marks)
    is_done &= fsetxattr(directory.get(), name.c_str(), value.data(), value.size(), 0) == 0;
  return is_done ? outcome<void>{} : fail_errno(errno, "Cannot set the attributes of the restored volume");
}

} // namespace

outcome<restic_mount> text_mount(const std::string& name, std::string_view content) {
  auto file = TRY(memory_file(content));
  return restic_mount{"file=" + name, std::move(file)};
}

outcome<backup_content> content_of_volume(backup_kind kind, const root_mount& volume, const disk_digests& digests,
                                          const std::vector<std::string>& excluded, const cancel_token& stop) {
  backup_content content{.size = digests.disk_bytes};
  auto& out = content.mounts;
  auto tree = "backup/" + backup_tree(kind);
  auto root = '/' + tree + (kind == backup_kind::volume ? "" : "/rootfs");
  for (const auto& pattern : excluded) content.excluded.push_back(root + pattern);
  for (auto& part : TRY(backup_parts(kind, tree, volume))) {
    if (part.volume) {
      out.push_back(TRY(tree_mount(part, content, stop)));
    } else if (part.name == tree + ".img") {
      auto list = TRY(memory_file(
          {reinterpret_cast<const char*>(digests.pieces.data()), digests.pieces.size() * sizeof(uint64_t)}));
      out.push_back({"disk=backup/disk", std::move(part.file), std::move(list)});
      out.push_back(TRY(text_mount("backup/disk.size", std::to_string(digests.disk_bytes) + '\n')));
    } else if (part.name != tree + "/troupe.state") {
      out.push_back({"file=" + part.name, std::move(part.file)});
    }
  }
  return content;
}

outcome<void> restore_volume(const restic_repository& repository, const std::string& id, backup_kind kind,
                             uint64_t disk_bytes, new_volume& into, const cancel_token& stop) {
  auto& layout = layout_of(kind);
  std::vector<restic_mount> mounts;
  restic_call call{.arguments = {"restore", "--no-lock", "--target=.", id}, .mounts = &mounts};
  bool has_sparse = restic_is_at_least(15, 0, stop);
  if (has_sparse) call.arguments.emplace_back("--sparse");
  if (!layout.has_disk) call.mode = has_sparse ? "watch=attributes" : "watch=holes";
  unique_fd directory;
  struct stat before {};
  config_map marks;
  if (kind != backup_kind::disk) {
    directory = TRY(open_path(into.directory(), directory_flags));
    if (fstat(directory.get(), &before) != 0) return fail_errno(errno, "Cannot read " + into.directory());
    marks = marks_of(directory);
    mounts.push_back({"to-volume=backup/" + backup_tree(kind), unique_fd{fcntl(directory.get(), F_DUPFD_CLOEXEC, 0)}});
  }
  if (layout.has_disk) {
    auto disk = TRY(into.create_disk(disk_bytes));
    mounts.push_back({"to-disk=backup/disk", std::move(disk)});
    // Where the disk is a file of the volume, a crafted backup could otherwise put a link in its place.
    call.arguments.push_back("--exclude=/backup/" + backup_tree(kind) + '/' + root_disk_name);
  }
  TRY(run_restic(repository, call, stop));
  if (layout.has_disk && fsync(mounts.back().first.get()) != 0) return fail_errno(errno, "Cannot write the disk");
  if (!directory) return {};
  TRY(reset_marks(directory, marks));
  if (!layout.is_instance) return {};
  if (fchown(directory.get(), before.st_uid, before.st_gid) != 0 ||
      fchmod(directory.get(), before.st_mode & 07777) != 0)
    return fail_errno(errno, "Cannot restrict access to " + into.directory());
  return settle_instance_files(into.directory(), kind);
}

} // namespace troupe
