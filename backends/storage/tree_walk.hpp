#pragma once

#include "messages/error.hpp"
#include "messages/unique_fd.hpp"

#include <cerrno>
#include <dirent.h>
#include <fcntl.h>
#include <memory>
#include <string>
#include <string_view>
#include <sys/stat.h>
#include <vector>

namespace troupe {

/// A name in an open directory. Valid during the call that receives it.
struct tree_entry {
  int parent; // -1 for the top directory of a walk
  const char* name;
  unsigned char type; // as d_type
};

/// The directories from the top of a walk down to the current one. The first 64 stay open and are read as streams. A
/// deeper one is listed into memory and closed while the walk is below it, so descriptors are bounded at any depth.
class directory_stack {
public:
  static constexpr size_t open_levels = 64, bytes_max = 64 << 20;

  bool empty() const { return levels_.empty(); }
  int here() const { return levels_.back().descriptor(); }

  outcome<void> enter(unique_fd directory, std::string name) {
    level entered;
    entered.name = std::move(name);
    if (levels_.size() < open_levels) {
      entered.stream.reset(fdopendir(directory.get()));
      if (!entered.stream) return unreadable();
      directory.release();
    } else {
      if (auto listed = list(entered, std::move(directory)); !listed) return listed;
      levels_.back().fd.reset();
    }
    levels_.push_back(std::move(entered));
    return {};
  }

  /// The next entry of the current directory. Its name is null when there are no more.
  outcome<tree_entry> next() {
    auto& at = levels_.back();
    if (at.stream) {
      const auto* entry = read(at.stream.get());
      if (!entry && errno != 0) return unreadable();
      return entry ? tree_entry{here(), entry->d_name, entry->d_type} : tree_entry{};
    }
    if (at.position == at.listing.size()) return tree_entry{};
    const char* record = &at.listing[at.position];
    at.position = at.listing.find('\0', at.position + 1) + 1;
    return tree_entry{here(), record + 1, static_cast<unsigned char>(record[0])};
  }

  /// Returns to the parent, after calling `done(entry, descriptor)` for the current directory.
  template <class Done>
  outcome<void> leave(Done& done) {
    auto left = std::move(levels_.back());
    levels_.pop_back();
    if (!left.stream) bytes_ -= sizeof(level) + left.name.size() + left.listing.size();
    if (!empty() && here() < 0)
      if (auto opened = reopen(levels_.back(), left.descriptor()); !opened) return opened;
    return done(tree_entry{empty() ? -1 : here(), left.name.c_str(), DT_DIR}, left.descriptor());
  }

private:
  struct close_stream {
    void operator()(DIR* stream) const noexcept { closedir(stream); }
  };
  using stream_ptr = std::unique_ptr<DIR, close_stream>;

  struct level {
    std::string name;
    stream_ptr stream;
    // Without a stream:
    unique_fd fd;        // closed while the walk is deeper
    std::string listing; // for each entry its type, its name and a zero byte
    size_t position = 0;
    dev_t device = 0;
    ino_t inode = 0;

    int descriptor() const { return stream ? dirfd(stream.get()) : fd.get(); }
  };

  static tl::unexpected<error> unreadable() { return fail_errno(errno, "Cannot read a directory"); }

  /// Skips "." and "..". Null with errno 0 at the end.
  static const dirent* read(DIR* stream) {
    for (;;) {
      errno = 0;
      const auto* entry = readdir(stream);
      if (!entry || (std::string_view{entry->d_name} != "." && std::string_view{entry->d_name} != "..")) return entry;
    }
  }

  outcome<void> list(level& into, unique_fd directory) {
    struct stat facts {};
    unique_fd copy{fcntl(directory.get(), F_DUPFD_CLOEXEC, 0)};
    stream_ptr stream{copy && fstat(copy.get(), &facts) == 0 ? fdopendir(copy.get()) : nullptr};
    if (!stream) return unreadable();
    copy.release();
    bytes_ += sizeof(level) + into.name.size();
    while (bytes_ + into.listing.size() <= bytes_max) {
      const auto* entry = read(stream.get());
      if (!entry && errno != 0) return unreadable();
      if (!entry) break;
      into.listing.append(1, static_cast<char>(entry->d_type)).append(entry->d_name).append(1, '\0');
    }
    bytes_ += into.listing.size();
    if (bytes_ > bytes_max)
      return fail(fault::too_large, "Directories are nested too deep: the entries below level " +
                                        std::to_string(open_levels) + " need more than 64 MiB of memory");
    into.fd = std::move(directory);
    into.device = facts.st_dev;
    into.inode = facts.st_ino;
    return {};
  }

  /// A guest may have moved `child` meanwhile. Following ".." unchecked would then lead out of the tree.
  static outcome<void> reopen(level& parent, int child) {
    parent.fd.reset(openat(child, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    struct stat facts {};
    if (!parent.fd || fstat(parent.fd.get(), &facts) != 0) return unreadable();
    if (facts.st_dev == parent.device && facts.st_ino == parent.inode) return {};
    return fail(fault::busy, "A directory was moved while it was read; try again");
  }

  std::vector<level> levels_;
  size_t bytes_ = 0; // held by the levels without a stream
};

/// Walks the tree below the open directory `top` depth first, without recursion and with at most 67 descriptors.
/// `visit(tree_entry)` returns outcome<unique_fd>: the entry opened for reading to walk into it, or no descriptor.
/// `done(tree_entry, int directory)` returns outcome<void> and is called after the last entry of each directory that
/// was entered, last for `top`. The first error ends the walk.
template <class Visit, class Done>
outcome<void> walk_tree(unique_fd top, Visit visit, Done done) {
  directory_stack stack;
  auto stepped = stack.enter(std::move(top), ".");
  while (stepped && !stack.empty()) {
    auto entry = stack.next();
    if (!entry) return tl::unexpected{entry.error()};
    if (!entry->name) {
      stepped = stack.leave(done);
      continue;
    }
    outcome<unique_fd> below = visit(*entry);
    if (!below) return tl::unexpected{below.error()};
    if (*below) stepped = stack.enter(std::move(*below), entry->name);
  }
  return stepped;
}

template <class Visit>
outcome<void> walk_tree(unique_fd top, Visit visit) {
  return walk_tree(std::move(top), std::move(visit), [](const tree_entry&, int) { return outcome<void>{}; });
}

} // namespace troupe
