#include "backends/host/nfs.hpp"
#include "backends/storage/btrfs/btrfs_subvolumes.hpp"
#include "backends/storage/root_disk.hpp"
#include "backends/storage/tree.hpp"
#include "backends/storage/tree_walk.hpp"

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstdio>
#include <cstring>
#include <fcntl.h>
#include <linux/fs.h>
#include <map>
#include <string_view>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>
#include <vector>

namespace troupe {
namespace {

tl::unexpected<error> stuck(const char* name, int number = errno) {
  if (number == ECANCELED) return fail(fault::cancelled, "The copy was cancelled");
  return fail_errno(number, std::string{"Cannot copy "} + name);
}

int copy_by_hand(int in, int out, off_t at, off_t end) {
  std::vector<char> buffer(256 << 10);
  while (at < end) {
    auto want = std::min<off_t>(end - at, static_cast<off_t>(buffer.size()));
    auto got = pread(in, buffer.data(), static_cast<size_t>(want), at);
    if (got <= 0) return got == 0 ? 0 : errno;
    for (ssize_t done = 0; done < got;) {
      auto put = pwrite(out, buffer.data() + done, static_cast<size_t>(got - done), at + done);
      if (put < 0) return errno;
      done += put;
    }
    at += got;
  }
  return 0;
}

int copy_range(int in, int out, off_t at, off_t end, const cancel_token* stop) {
  constexpr off_t step = 64 << 20; // between two looks at `stop`
  const bool on_nfs = is_on_nfs(out);
  while (at < end) {
    if (stop && stop->cancelled()) return ECANCELED;
    off_t from = at, to = at;
    auto size = std::min(end - at, step);
    auto done = on_nfs ? -1 : copy_file_range(in, &from, out, &to, static_cast<size_t>(size), 0);
    if (done == 0) return 0; // the file became shorter meanwhile
    if (done < 0 && (on_nfs || errno == EXDEV || errno == EINVAL || errno == EOPNOTSUPP || errno == ENOSYS)) {
      if (int error = copy_by_hand(in, out, at, at + size); error != 0) return error;
      done = size;
    }
    if (done < 0) return errno;
    at += done;
  }
  return 0;
}

int copy_data(int in, int out, off_t size, const cancel_token* stop) {
  if (ioctl(out, FICLONE, in) == 0) return 0;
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

// `source` may be an O_PATH descriptor, also of a symbolic link: its name in /proc leads to that inode and no further.
outcome<void> copy_xattrs(int source, const std::string& to, const char* name) {
  auto from = "/proc/self/fd/" + std::to_string(source);
  auto length = listxattr(from.c_str(), nullptr, 0);
  if (length <= 0) return length == 0 || errno == ENOTSUP ? outcome<void>{} : stuck(name);
  std::string names(XATTR_LIST_MAX, 0), value(XATTR_SIZE_MAX, 0);
  length = listxattr(from.c_str(), names.data(), names.size());
  if (length < 0) return stuck(name);
  for (const char* at = names.data(); at < names.data() + length; at += std::strlen(at) + 1) {
    if (std::string_view{at} == "trusted.troupe.maker") continue; // describes only the source volume
    auto size = getxattr(from.c_str(), at, value.data(), value.size());
    if (size < 0 && errno == ENODATA) continue;
    if (size >= 0 && lsetxattr(to.c_str(), at, value.data(), static_cast<size_t>(size), 0) == 0) continue;
    int problem = errno;
    if (is_host_attribute(at) && (problem == ENOTSUP || problem == EINVAL || problem == EPERM)) continue;
    return fail_errno(problem, std::string{"Cannot copy the extended attribute "} + at + " of " + name);
  }
  return {};
}

// The owner first: changing it drops capabilities and set-id bits. Times last: everything else changes them.
outcome<void> copy_attributes(int source, const struct stat& facts, const tree_entry& to, const char* name) {
  if (fchownat(to.parent, to.name, facts.st_uid, facts.st_gid, AT_SYMLINK_NOFOLLOW) != 0) return stuck(name);
  if (!S_ISLNK(facts.st_mode) && fchmodat(to.parent, to.name, facts.st_mode & 07777, 0) != 0) return stuck(name);
  if (auto done = copy_xattrs(source, "/proc/self/fd/" + std::to_string(to.parent) + '/' + to.name, name); !done)
    return done;
  timespec times[] = {facts.st_atim, facts.st_mtim};
  return utimensat(to.parent, to.name, times, AT_SYMLINK_NOFOLLOW) == 0 ? outcome<void>{} : stuck(name);
}

std::pair<std::string, std::string> split(const std::string& path) {
  auto slash = path.rfind('/');
  return slash == path.npos ? std::pair{std::string{"."}, path}
                            : std::pair{path.substr(0, slash + 1), path.substr(slash + 1)};
}

// The source may be in use, as a custom volume can be: entries that vanish between listing and opening are skipped.
class tree_copier {
public:
  tree_copier(unique_fd target, bool keep_subvolumes, const copy_limits& limits)
      : root_{std::move(target)}, keep_subvolumes_{keep_subvolumes}, limits_{limits} {}

  outcome<void> run(unique_fd source) {
    target_.reset(open_below(root_.get(), ".", O_RDONLY));
    if (!target_) return stuck("a directory");
    return walk_tree(
        std::move(source), [this](const tree_entry& entry) { return copy(entry); },
        [this](const tree_entry& entry, int directory) { return finish_directory(entry, directory); });
  }

private:
  // A copied directory, by its parent's index. Whole paths would take quadratic memory and may exceed PATH_MAX.
  struct place {
    size_t parent;
    std::string name;
  };

  outcome<unique_fd> copy(const tree_entry& entry) {
    if (limits_.stop && limits_.stop->cancelled()) return stuck(entry.name, ECANCELED);
    if (here_ == 0 && limits_.left_out == entry.name) return unique_fd{};
    struct stat facts;
    if (fstatat(entry.parent, entry.name, &facts, AT_SYMLINK_NOFOLLOW) != 0)
      return errno == ENOENT ? outcome<unique_fd>{} : stuck(entry.name);
    if (S_ISDIR(facts.st_mode)) return begin_directory(entry);
    return copy_file(entry, facts.st_mode & S_IFMT).map([] { return unique_fd{}; });
  }

  outcome<unique_fd> begin_directory(const tree_entry& entry) {
    unique_fd from{open_below(entry.parent, entry.name, O_RDONLY | O_NOATIME)};
    if (!from) return errno == EXDEV || errno == ENOENT ? outcome<unique_fd>{} : stuck(entry.name); // EXDEV: a mount
    if (keep_subvolumes_ && is_subvolume(from.get())) {
      if (auto made = make_subvolume(target_.get(), entry.name); !made) return tl::unexpected{made.error()};
    } else if (mkdirat(target_.get(), entry.name, 0700) != 0) {
      return stuck(entry.name);
    }
    unique_fd to{open_below(target_.get(), entry.name, O_RDONLY)};
    if (!to) return stuck(entry.name);
    target_ = std::move(to);
    places_.push_back({here_, entry.name});
    here_ = places_.size() - 1;
    return from;
  }

  outcome<void> finish_directory(const tree_entry& entry, int from) {
    struct stat facts;
    if (fstat(from, &facts) != 0) return stuck(entry.name);
    if (auto done = copy_attributes(from, facts, {target_.get(), ".", DT_DIR}, entry.name); !done) return done;
    if (here_ == 0) return {};
    bool read_only = keep_subvolumes_ && is_subvolume(from) && is_read_only(from);
    if (read_only && !set_read_only(target_.get(), true)) return stuck(entry.name);
    unique_fd parent{openat(target_.get(), "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC)}; // nobody else changes the target
    if (!parent) return stuck(entry.name);
    target_ = std::move(parent);
    here_ = places_[here_].parent;
    places_.resize(std::max(here_, last_linked_) + 1);
    return {};
  }

  // Anything but a directory.
  outcome<void> copy_file(const tree_entry& entry, mode_t type) {
    int access = type == S_IFREG ? O_RDONLY | O_NONBLOCK | O_NOATIME : O_PATH;
    unique_fd from{openat(entry.parent, entry.name, access | O_NOFOLLOW | O_CLOEXEC)};
    if (!from) return errno == ENOENT ? outcome<void>{} : stuck(entry.name);
    struct stat facts;
    if (fstat(from.get(), &facts) != 0) return stuck(entry.name);
    if ((facts.st_mode & S_IFMT) != type) return {}; // replaced by a running guest
    auto first = facts.st_nlink > 1 ? links_.find({facts.st_dev, facts.st_ino}) : links_.end();
    if (first != links_.end()) return hard_link(first->second, entry.name);
    int error = type == S_IFREG   ? regular(from.get(), facts, entry.name)
                : type == S_IFLNK ? symbolic_link(from.get(), entry.name)
                                  : special(facts, entry.name);
    // Devices are skipped where creating them is not permitted. A lost whiteout would bring a deleted file back.
    if (error == EPERM && (type == S_IFCHR || type == S_IFBLK) && facts.st_rdev != makedev(0, 0)) return {};
    if (error != 0) return stuck(entry.name, error);
    if (facts.st_nlink > 1) {
      links_.try_emplace({facts.st_dev, facts.st_ino}, place{here_, entry.name});
      last_linked_ = std::max(last_linked_, here_);
    }
    return copy_attributes(from.get(), facts, {target_.get(), entry.name, entry.type}, entry.name);
  }

  outcome<void> hard_link(const place& first, const char* name) const {
    std::vector<const char*> path;
    for (auto at = first.parent; at != 0; at = places_[at].parent) path.push_back(places_[at].name.c_str());
    unique_fd directory{open_below(root_.get(), ".", O_PATH)};
    for (; directory && !path.empty(); path.pop_back())
      directory = unique_fd{open_below(directory.get(), path.back(), O_PATH)};
    bool linked = directory && linkat(directory.get(), first.name.c_str(), target_.get(), name, 0) == 0;
    return linked ? outcome<void>{} : stuck(name);
  }

  // These three return an errno value, or 0.
  int regular(int from, const struct stat& facts, const char* name) const {
    unique_fd to{openat(target_.get(), name, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600)};
    if (!to) return errno;
    // Before the first byte. Extents are shared between files that are alike in this only.
    bool is_disk = here_ == 0 && std::string_view{name} == root_disk_name;
    if (is_disk || is_cow_off(from)) turn_off_cow(to.get());
    return copy_data(from, to.get(), facts.st_size, limits_.stop);
  }

  int symbolic_link(int from, const char* name) const {
    char text[PATH_MAX];
    auto size = readlinkat(from, "", text, sizeof text - 1);
    if (size < 0) return errno;
    text[size] = 0;
    return symlinkat(text, target_.get(), name) == 0 ? 0 : errno;
  }

  int special(const struct stat& facts, const char* name) const {
    return mknodat(target_.get(), name, (facts.st_mode & S_IFMT) | 0600, facts.st_rdev) == 0 ? 0 : errno;
  }

  unique_fd root_, target_; // the top of the copy, and the directory of it that is being filled
  bool keep_subvolumes_;
  copy_limits limits_;
  std::vector<place> places_{{0, "."}}; // the ancestors of `target_`, and all directories up to `last_linked_`
  size_t here_ = 0, last_linked_ = 0;
  std::map<std::pair<dev_t, ino_t>, place> links_; // the first copy of each file that has several names
};

} // namespace

outcome<void> copy_tree(const std::string& source, const std::string& target, nested_subvolumes subvolumes,
                        const copy_limits& limits) {
  auto [parent_path, name] = split(source);
  unique_fd parent{open(parent_path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
  unique_fd from{parent ? open_below(parent.get(), name.c_str(), O_RDONLY | O_NOATIME) : -1};
  if (!from || (mkdir(target.c_str(), 0700) != 0 && errno != EEXIST)) return stuck(source.c_str());
  unique_fd to{open(target.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)}; // may be a mount point
  if (!to) return stuck(source.c_str());
  bool keep = subvolumes == nested_subvolumes::keep && is_on_btrfs(to.get());
  return tree_copier{std::move(to), keep, limits}.run(std::move(from));
}

} // namespace troupe
