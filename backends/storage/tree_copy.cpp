#include "backends/helper/worker_threads.hpp"
#include "backends/storage/btrfs/btrfs_subvolumes.hpp"
#include "backends/storage/file_copy.hpp"
#include "backends/storage/root_disk.hpp"
#include "backends/storage/tree.hpp"
#include "backends/storage/tree_walk.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <cerrno>
#include <climits>
#include <fcntl.h>
#include <map>
#include <string_view>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <vector>

namespace troupe {
namespace {

std::pair<std::string, std::string> split(const std::string& path) {
  auto slash = path.rfind('/');
  return slash == path.npos ? std::pair{std::string{"."}, path}
                            : std::pair{path.substr(0, slash + 1), path.substr(slash + 1)};
}

/// Fills files on other threads while the walk creates the next ones. A later call reports an error.
class file_fillers {
public:
  explicit file_fillers(const cancel_token* stop) : stop_{stop} {}

  outcome<void> fill(unique_fd from, const struct stat& facts, unique_fd to, const char* name) {
    if (++files_ <= files_without_threads) return copy_regular_file(from.get(), facts, to.get(), name, stop_);
    if (threads_.size() == 0) TRY(threads_.start(batches_max, batches_max));
    batch_.push_back({std::move(from), std::move(to), facts, name});
    if (batch_.size() < batch_files && facts.st_size < batch_file_size) return {};
    submit_batch();
    return await(batches_max);
  }

  outcome<void> finish() {
    if (!batch_.empty()) submit_batch();
    return await(0);
  }

private:
  // Waking a thread for each small file would cost more than it saves. The batches bound the open descriptors.
  // Each has a thread, whatever the number of CPUs, because these mostly wait for the disk.
  static constexpr size_t files_without_threads = 8, batch_files = 8, batches_max = 8;
  static constexpr off_t batch_file_size = 256 << 10;

  struct open_file {
    unique_fd from, to;
    struct stat facts;
    std::string name;
  };

  void submit_batch() {
    pending_.push_back(threads_.submit([files = std::exchange(batch_, {}), stop = stop_]() mutable -> outcome<void> {
      for (auto& each : std::exchange(files, {}))
        TRY(copy_regular_file(each.from.get(), each.facts, each.to.get(), each.name.c_str(), stop));
      return {};
    }));
  }

  outcome<void> await(size_t left) {
    while (pending_.size() > left) {
      auto oldest = std::move(pending_.front());
      pending_.pop_front();
      TRY(oldest.get());
    }
    return {};
  }

  const cancel_token* stop_;
  size_t files_ = 0;
  std::vector<open_file> batch_;
  std::deque<std::future<outcome<void>>> pending_;
  worker_threads threads_;
};

// The source may be in use, as a custom volume can be: entries that vanish between listing and opening are skipped.
class tree_copier {
public:
  tree_copier(unique_fd target, bool keep_subvolumes, const copy_limits& limits)
      : root_{std::move(target)}, keep_subvolumes_{keep_subvolumes}, limits_{limits} {}

  outcome<void> run(unique_fd source) {
    target_.reset(open_below(root_.get(), ".", O_RDONLY));
    if (!target_) return copy_error("a directory");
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
    if (limits_.stop && limits_.stop->cancelled()) return copy_error(entry.name, ECANCELED);
    if (here_ == 0 && limits_.left_out == entry.name) return unique_fd{};
    struct stat facts;
    if (fstatat(entry.parent, entry.name, &facts, AT_SYMLINK_NOFOLLOW) != 0)
      return errno == ENOENT ? outcome<unique_fd>{} : copy_error(entry.name);
    if (S_ISDIR(facts.st_mode)) return begin_directory(entry);
    return copy_file(entry, facts.st_mode & S_IFMT).map([] { return unique_fd{}; });
  }

  outcome<unique_fd> begin_directory(const tree_entry& entry) {
    unique_fd from{open_below(entry.parent, entry.name, O_RDONLY | O_NOATIME)};
    if (!from)
      return errno == EXDEV || errno == ENOENT ? outcome<unique_fd>{} : copy_error(entry.name); // EXDEV: a mount
    if (keep_subvolumes_ && is_subvolume(from.get())) {
      if (auto made = make_subvolume(target_.get(), entry.name); !made) return tl::unexpected{made.error()};
    } else if (mkdirat(target_.get(), entry.name, 0700) != 0) {
      return copy_error(entry.name);
    }
    unique_fd to{open_below(target_.get(), entry.name, O_RDONLY)};
    if (!to) return copy_error(entry.name);
    target_ = std::move(to);
    places_.push_back({here_, entry.name});
    here_ = places_.size() - 1;
    return from;
  }

  outcome<void> finish_directory(const tree_entry& entry, int from) {
    struct stat facts;
    if (fstat(from, &facts) != 0) return copy_error(entry.name);
    TRY(copy_attributes(from, facts, target_.get(), entry.name));
    if (here_ == 0) return fillers_.finish();
    bool read_only = keep_subvolumes_ && is_subvolume(from) && is_read_only(from);
    if (read_only) TRY(fillers_.finish());
    if (read_only && !set_read_only(target_.get(), true)) return copy_error(entry.name);
    unique_fd parent{openat(target_.get(), "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC)}; // nobody else changes the target
    if (!parent) return copy_error(entry.name);
    target_ = std::move(parent);
    here_ = places_[here_].parent;
    places_.resize(std::max(here_, last_linked_) + 1);
    return {};
  }

  // Anything but a directory.
  outcome<void> copy_file(const tree_entry& entry, mode_t type) {
    int access = type == S_IFREG ? O_RDONLY | O_NONBLOCK | O_NOATIME : O_PATH;
    unique_fd from{openat(entry.parent, entry.name, access | O_NOFOLLOW | O_CLOEXEC)};
    if (!from) return errno == ENOENT ? outcome<void>{} : copy_error(entry.name);
    struct stat facts;
    if (fstat(from.get(), &facts) != 0) return copy_error(entry.name);
    if ((facts.st_mode & S_IFMT) != type) return {}; // replaced by a running guest
    auto first = facts.st_nlink > 1 ? links_.find({facts.st_dev, facts.st_ino}) : links_.end();
    if (first != links_.end()) return hard_link(first->second, entry.name);
    if (!TRY(type == S_IFREG ? regular(std::move(from), facts, entry.name) : irregular(from.get(), facts, entry.name)))
      return {};
    if (facts.st_nlink > 1) {
      links_.try_emplace({facts.st_dev, facts.st_ino}, place{here_, entry.name});
      last_linked_ = std::max(last_linked_, here_);
    }
    return {};
  }

  outcome<void> hard_link(const place& first, const char* name) const {
    std::vector<const char*> path;
    for (auto at = first.parent; at != 0; at = places_[at].parent) path.push_back(places_[at].name.c_str());
    unique_fd directory{open_below(root_.get(), ".", O_PATH)};
    for (; directory && !path.empty(); path.pop_back())
      directory = unique_fd{open_below(directory.get(), path.back(), O_PATH)};
    bool linked = directory && linkat(directory.get(), first.name.c_str(), target_.get(), name, 0) == 0;
    return linked ? outcome<void>{} : copy_error(name);
  }

  // These two return whether there is a copy.
  outcome<bool> regular(unique_fd from, const struct stat& facts, const char* name) {
    unique_fd to{openat(target_.get(), name, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600)};
    if (!to) return copy_error(name);
    // Before the first byte. Extents are shared between files that are alike in this only.
    bool is_disk = here_ == 0 && std::string_view{name} == root_disk_name;
    if (is_disk || is_cow_off(from.get())) turn_off_cow(to.get());
    TRY(fillers_.fill(std::move(from), facts, std::move(to), name));
    return true;
  }

  outcome<bool> irregular(int from, const struct stat& facts, const char* name) const {
    int error = S_ISLNK(facts.st_mode) ? symbolic_link(from, name) : special(facts, name);
    // Devices are skipped where creating them is not permitted. A lost whiteout would bring a deleted file back.
    bool is_device = S_ISCHR(facts.st_mode) || S_ISBLK(facts.st_mode);
    if (error == EPERM && is_device && facts.st_rdev != makedev(0, 0)) return false;
    if (error != 0) return copy_error(name, error);
    TRY(copy_attributes_in(from, facts, target_.get(), name));
    return true;
  }

  // These two return an errno value, or 0.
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
  file_fillers fillers_{limits_.stop};
};

} // namespace

outcome<void> copy_tree(const std::string& source, const std::string& target, nested_subvolumes subvolumes,
                        const copy_limits& limits) {
  auto [parent_path, name] = split(source);
  unique_fd parent{open(parent_path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
  unique_fd from{parent ? open_below(parent.get(), name.c_str(), O_RDONLY | O_NOATIME) : -1};
  if (!from || (mkdir(target.c_str(), 0700) != 0 && errno != EEXIST)) return copy_error(source.c_str());
  unique_fd to{open(target.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)}; // may be a mount point
  if (!to) return copy_error(source.c_str());
  bool keep = subvolumes == nested_subvolumes::keep && is_on_btrfs(to.get());
  return tree_copier{std::move(to), keep, limits}.run(std::move(from));
}

} // namespace troupe
