#include "backends/image/helper/tree_reader.hpp"

#include "backends/storage/boot_files.hpp"
#include "backends/storage/tree_walk.hpp"

#include <cerrno>
#include <climits>
#include <cstring>
#include <fcntl.h>
#include <linux/openat2.h>
#include <sys/syscall.h>
#include <sys/xattr.h>
#include <unistd.h>

namespace troupe::unpack {
namespace {

constexpr const char* parts[] = {"metadata.yaml", "config.json", "templates", boot_folder, "rootfs"};

tl::unexpected<error> stuck(const std::string& path, int number = errno) {
  return fail_errno(number, "Cannot pack \"" + path.substr(0, 200) + "\"");
}

// The name itself: no link, nothing that is mounted there.
unique_fd open_name(int parent, const char* name, int flags) {
  open_how how{};
  how.flags = static_cast<uint64_t>(flags | O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
  how.resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS | RESOLVE_NO_MAGICLINKS | RESOLVE_NO_XDEV;
  return unique_fd{static_cast<int>(syscall(SYS_openat2, parent, name, &how, sizeof how))};
}

/// Of `fd` itself, or of the entry `name` in that directory, which cannot be opened: a link, a FIFO or a device node.
outcome<void> read_xattrs(int fd, packed_entry& entry, const char* name = nullptr) {
  if (name != nullptr && fchdir(fd) != 0) return stuck(entry.path);
  char names[XATTR_LIST_MAX];
  auto length = name != nullptr ? llistxattr(name, names, sizeof names) : flistxattr(fd, names, sizeof names);
  if (length < 0) return errno == ENOTSUP ? outcome<void>{} : stuck(entry.path);
  std::string value;
  for (const char* at = names; at < names + length; at += std::strlen(at) + 1) {
    if (!keeps_xattr(at)) continue;
    value.resize(XATTR_SIZE_MAX);
    auto size = name != nullptr ? lgetxattr(name, at, value.data(), value.size())
                                : fgetxattr(fd, at, value.data(), value.size());
    if (size < 0 && (errno == ENODATA || errno == ENOTSUP)) continue;
    if (size < 0) return stuck(entry.path);
    entry.xattrs.emplace_back(at, value.substr(0, static_cast<size_t>(size)));
  }
  return {};
}

entry_kind kind_of(const struct stat& facts) {
  switch (facts.st_mode & S_IFMT) {
    case S_IFREG:
      return entry_kind::file;
    case S_IFDIR:
      return entry_kind::directory;
    case S_IFLNK:
      return entry_kind::symlink;
    case S_IFIFO:
      return entry_kind::fifo;
    default:
      return entry_kind::skipped;
  }
}

bool may_be_linked(const struct stat& facts) { return facts.st_nlink > 1 && kind_of(facts) != entry_kind::skipped; }

std::pair<time_t, long> change_time(int directory) {
  struct stat facts {};
  fstat(directory, &facts);
  return {facts.st_ctim.tv_sec, facts.st_ctim.tv_nsec};
}

} // namespace

outcome<void> tree_reader::run() {
  if (!prefix_.empty()) {
    packed_entry top{prefix_};
    if (fstat(root_.get(), &top.facts) != 0) return stuck(prefix_);
    if (auto ok = add(std::move(top)); !ok) return ok;
  }
  for (auto name : parts) {
    if (struct stat facts; fstatat(root_.get(), name, &facts, AT_SYMLINK_NOFOLLOW) != 0 && errno == ENOENT) continue;
    in_guest_tree_ = name == std::string_view{"rootfs"};
    auto below = take({root_.get(), name, name});
    if (!below) return tl::unexpected{below.error()};
    if (!*below) continue;
    if (auto ok = children(std::move(*below), name); !ok) return ok;
  }
  return {};
}

outcome<void> tree_reader::run_whole() {
  form_ = archive_form::rootfs;
  in_guest_tree_ = true;
  packed_entry top{prefix_};
  if (fstat(root_.get(), &top.facts) != 0) return stuck(prefix_);
  if (auto ok = read_xattrs(root_.get(), top); !ok) return ok;
  if (auto ok = add(std::move(top)); !ok) return ok;
  auto listed = open_name(root_.get(), ".", O_DIRECTORY);
  return listed ? children(std::move(listed), "") : stuck(prefix_);
}

outcome<unique_fd> tree_reader::take(const node& n) {
  if (taken_.contains(in_archive(n.path))) return unique_fd{};
  packed_entry entry{in_archive(n.path)};
  if (fstatat(n.parent, n.name, &entry.facts, AT_SYMLINK_NOFOLLOW) != 0) return stuck(n.path);
  if (S_ISDIR(entry.facts.st_mode)) return directory(n, std::move(entry));
  return leaf(n, std::move(entry)).map([] { return unique_fd{}; });
}

outcome<void> tree_reader::leaf(const node& n, packed_entry entry) {
  auto& facts = entry.facts;
  if (S_ISSOCK(facts.st_mode)) return {};
  if (may_be_linked(facts)) {
    auto [at, first] = linked_.try_emplace({facts.st_dev, facts.st_ino}, entry.path);
    if (!first) {
      entry.hardlink = at->second;
      return add(std::move(entry));
    }
  }
  if (S_ISREG(facts.st_mode)) return file(n, std::move(entry));
  if (auto read = read_xattrs(n.parent, entry, n.name); !read) return read;
  if (S_ISLNK(facts.st_mode)) return symlink(n, std::move(entry));
  auto good = admits(n, entry);
  return good ? add(std::move(entry)) : tl::unexpected{good.error()}; // fifos, and device nodes
}

outcome<void> tree_reader::add(packed_entry entry, int content) {
  if (in_guest_tree_) {
    entry.facts.st_uid = to_guest_.user(entry.facts.st_uid);
    entry.facts.st_gid = to_guest_.group(entry.facts.st_gid);
    for (auto& [name, value] : entry.xattrs) value = to_guest_.attribute(name, std::move(value));
  }
  return to_.add(entry, content);
}

outcome<bool> tree_reader::admits(const node& n, const packed_entry& entry) {
  auto kind = kind_of(entry.facts);
  auto size = kind == entry_kind::file ? static_cast<uint64_t>(entry.facts.st_size) : 0;
  auto where = rules_.admit(form_, {kind, n.path, entry.link, size});
  if (!where) return tl::unexpected{where.error()};
  return where->has_value();
}

outcome<unique_fd> tree_reader::directory(const node& n, packed_entry entry) {
  unique_fd fd{open_name(n.parent, n.name, O_DIRECTORY)};
  if (!fd) return errno == EXDEV ? outcome<unique_fd>{} : stuck(n.path); // mounted on it: not of this volume
  auto good = admits(n, entry);
  if (!good) return tl::unexpected{good.error()};
  auto added = read_xattrs(fd.get(), entry).and_then([&] { return add(std::move(entry)); });
  if (!added) return tl::unexpected{added.error()};
  return fd;
}

outcome<void> tree_reader::children(unique_fd of, std::string path) {
  std::vector entered_at{change_time(of.get())};
  auto visit = [&](const tree_entry& entry) {
    node n{entry.parent, entry.name, path.empty() ? entry.name : path + '/' + entry.name};
    auto below = take(n);
    if (below && *below) {
      entered_at.push_back(change_time(below->get()));
      path = n.path;
    }
    return below;
  };
  // An entry that was deleted before it was listed leaves no trace but the directory's change time.
  auto leave = [&](const tree_entry&, int directory) -> outcome<void> {
    if (change_time(directory) != entered_at.back())
      return fail(fault::busy, "The directory \"" + path.substr(0, 200) + "\" changed while it was packed");
    entered_at.pop_back();
    auto slash = path.rfind('/');
    path.resize(slash == path.npos ? 0 : slash);
    return {};
  };
  return walk_tree(std::move(of), visit, leave);
}

outcome<void> tree_reader::file(const node& n, packed_entry entry) {
  unique_fd fd{open_name(n.parent, n.name, 0)};
  if (!fd || fstat(fd.get(), &entry.facts) != 0) return stuck(n.path);
  if (!S_ISREG(entry.facts.st_mode)) return fail(fault::busy, "\"" + n.path + "\" was replaced while it was packed");
  auto good = admits(n, entry);
  if (!good) return tl::unexpected{good.error()};
  if (auto ok = read_xattrs(fd.get(), entry); !ok) return ok;
  auto size = static_cast<uint64_t>(entry.facts.st_size);
  if (auto ok = add(std::move(entry), fd.get()); !ok) return ok;
  told_.read_more(size);
  return {};
}

outcome<void> tree_reader::symlink(const node& n, packed_entry entry) {
  char target[PATH_MAX];
  auto size = readlinkat(n.parent, n.name, target, sizeof target);
  if (size < 0) return stuck(n.path);
  entry.link.assign(target, static_cast<size_t>(size));
  auto good = admits(n, entry);
  return good ? add(std::move(entry)) : tl::unexpected{good.error()};
}

} // namespace troupe::unpack
