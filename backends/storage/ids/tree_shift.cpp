#include "backends/storage/ids/tree_shift.hpp"

#include "backends/storage/btrfs/btrfs_subvolumes.hpp"
#include "backends/storage/tree_walk.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <climits>
#include <linux/fs.h>
#include <linux/openat2.h>
#include <set>
#include <sys/ioctl.h>
#include <sys/syscall.h>
#include <sys/xattr.h>
#include <unistd.h>

namespace troupe {
namespace {

using saved_file = shift_journal::saved_file;
using id_table = shift_journal::id_table;

constexpr size_t distinct_ids_max = 1 << 20;

/// An open file of any type.
struct tree_file {
  unique_fd fd; // O_PATH
  const std::string& path;
  struct statx facts {};

  bool is_directory() const { return S_ISDIR(facts.stx_mode); }
  /// For calls that take no O_PATH descriptor. It leads to this inode and no further, even for a symbolic link.
  std::string proc_path() const { return "/proc/self/fd/" + std::to_string(fd.get()); }

  outcome<void> check(bool succeeded) const {
    if (int number = errno; !succeeded)
      return fail_errno(number, "Cannot shift the IDs of \"/" + path.substr(0, 200) + '"');
    return {};
  }
  outcome<void> read_facts() {
    return check(fd && statx(fd.get(), "", AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW, STATX_BASIC_STATS, &facts) == 0);
  }
  /// Only for directories and regular files: opening anything else may have side effects.
  outcome<unique_fd> open_for_reading() const {
    errno = EINVAL;
    bool harmless = is_directory() || S_ISREG(facts.stx_mode);
    unique_fd opened{harmless ? open(proc_path().c_str(), O_RDONLY | O_NOATIME | O_CLOEXEC) : -1};
    TRY(check(static_cast<bool>(opened)));
    return opened;
  }
  /// Empty if the file has none.
  outcome<std::string> attribute(const char* name) const {
    auto at = proc_path();
    auto size = getxattr(at.c_str(), name, nullptr, 0);
    if (size < 0 && (errno == ENODATA || errno == ENOTSUP)) return "";
    TRY(check(size >= 0));
    std::string value(static_cast<size_t>(size), 0);
    size = getxattr(at.c_str(), name, value.data(), value.size());
    TRY(check(size >= 0));
    value.resize(static_cast<size_t>(size));
    return value;
  }
  outcome<void> set_attribute(const char* name, const std::string& value) const {
    return check(setxattr(proc_path().c_str(), name, value.data(), value.size(), 0) == 0);
  }
};

/// Fails with EXDEV at a mount point.
unique_fd open_entry(int parent, const char* name) {
  open_how how{};
  how.flags = O_PATH | O_NOFOLLOW | O_CLOEXEC;
  how.resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS | RESOLVE_NO_XDEV;
  return unique_fd{static_cast<int>(syscall(SYS_openat2, parent, name, &how, sizeof how))};
}

using file_visitor = std::function<outcome<void>(const tree_file&)>;

outcome<void> each_file(const shifted_tree& tree, const file_visitor& work) {
  std::string path;
  auto leave = [&](const tree_entry&, int) {
    auto slash = path.rfind('/');
    path.resize(slash == path.npos ? 0 : slash);
    return outcome<void>{};
  };
  auto take = [&](int parent, const char* name) -> outcome<unique_fd> {
    tree_file file{open_entry(parent, name), path};
    if (!file.fd && errno == EXDEV) return unique_fd{};
    TRY(file.read_facts());
    TRY(work(file));
    return file.is_directory() ? file.open_for_reading() : unique_fd{};
  };
  auto visit = [&](const tree_entry& entry) -> outcome<unique_fd> {
    if (path.empty() && tree.skipped == entry.name) return unique_fd{};
    path.append(path.empty() ? "" : "/").append(entry.name);
    auto below = TRY(take(entry.parent, entry.name));
    if (!below) TRY(leave(entry, -1));
    return below;
  };
  auto top = TRY(take(tree.top.get(), "."));
  return walk_tree(std::move(top), visit, leave);
}

/// Calls `work(name, value)` for each ACL that `ids` changes, with the new value.
template <class Work>
outcome<void> each_changed_acl(const tree_file& file, const id_translation& ids, Work work) {
  for (auto* name : {access_acl_name, default_acl_name}) {
    if (S_ISLNK(file.facts.stx_mode) || (name == default_acl_name && !file.is_directory())) continue;
    auto before = TRY(file.attribute(name));
    if (auto after = ids.attribute(name, before); after != before) TRY(work(name, after));
  }
  return {};
}

outcome<saved_file> locks_of(const tree_file& file) {
  saved_file saved;
  if (file.facts.stx_attributes & STATX_ATTR_IMMUTABLE) saved.lock_flags |= FS_IMMUTABLE_FL;
  if (file.facts.stx_attributes & STATX_ATTR_APPEND) saved.lock_flags |= FS_APPEND_FL;
  if (!file.is_directory()) return saved;
  auto directory = TRY(file.open_for_reading());
  saved.read_only = is_subvolume(directory.get()) && is_read_only(directory.get());
  return saved;
}

/// Splits the change of the IDs that are present (`all`, changed or not) into two repeatable steps.
void split_into_phases(const id_table& all, id_table& first, id_table& second) {
  std::set<uint32_t> used{0, UINT32_MAX};
  uint32_t temporary = 0; // counts down from an ID in use, because a nested server does not have all IDs
  for (auto [from, to] : all) {
    used.insert({from, to});
    temporary = std::max({temporary, from, to});
  }
  for (auto [from, to] : all) {
    if (from == to) continue;
    if (auto other = all.find(to); other == all.end() || other->second == to) {
      first[from] = to;
      continue;
    }
    while (used.contains(--temporary)) continue;
    first[from] = temporary;
    second[temporary] = to;
  }
}

id_function recording(const id_function& convert, id_table& into) {
  return [&](uint32_t id) {
    auto [at, is_new] = into.try_emplace(id);
    if (is_new) at->second = convert(id);
    return at->second;
  };
}

id_function by_table(const id_table& table) {
  return [&](uint32_t id) {
    auto at = table.find(id);
    return at == table.end() ? id : at->second;
  };
}

/// Calls `work` for the saved files that `wanted` selects. A path may be longer than PATH_MAX.
template <class Wanted, class Work>
outcome<void> each_saved(const shifted_tree& tree, const shift_journal& journal, Wanted wanted, Work work) {
  for (auto& saved : journal.files) {
    if (!std::invoke(wanted, saved)) continue;
    tree_file file{open_entry(tree.top.get(), "."), saved.path};
    for (auto name : split(saved.path, '/'))
      if (file.fd) file.fd = open_entry(file.fd.get(), std::string{name}.c_str());
    if (!file.fd && errno == ENOENT) continue; // an administrator has deleted it to make room
    TRY(file.read_facts());
    TRY(work(file, saved));
  }
  return {};
}

outcome<void> set_subvolumes(const shifted_tree& tree, const shift_journal& journal, bool read_only) {
  return each_saved(tree, journal, &saved_file::read_only, [&](const tree_file& file, auto&) -> outcome<void> {
    auto directory = TRY(file.open_for_reading());
    if (!is_subvolume(directory.get())) return {}; // the tree was copied to another file system
    return file.check(set_read_only(directory.get(), read_only));
  });
}

outcome<void> set_lock_flags(const shifted_tree& tree, const shift_journal& journal, bool locked) {
  return each_saved(tree, journal, &saved_file::lock_flags, [&](const tree_file& file, auto& saved) -> outcome<void> {
    auto opened = TRY(file.open_for_reading());
    uint32_t flags = 0, locks = saved.lock_flags & (FS_IMMUTABLE_FL | FS_APPEND_FL);
    TRY(file.check(ioctl(opened.get(), FS_IOC_GETFLAGS, &flags) == 0));
    flags = locked ? flags | locks : flags & ~locks;
    return file.check(ioctl(opened.get(), FS_IOC_SETFLAGS, &flags) == 0);
  });
}

outcome<void> restore_privileges(const tree_file& file, const saved_file& saved) {
  mode_t had = file.facts.stx_mode & 07777, mode = had | (saved.set_id_bits & (S_ISUID | S_ISGID));
  if (mode != had) TRY(file.check(chmod(file.proc_path().c_str(), mode) == 0));
  return saved.capability.empty() ? outcome<void>{} : file.set_attribute(capability_name, saved.capability);
}

} // namespace

outcome<std::optional<shift_journal>> plan_shift(const shifted_tree& tree, const id_translation& ids) {
  shift_journal journal;
  id_table users, groups;
  const id_translation noting{recording(ids.user, users), recording(ids.group, groups)};
  bool capabilities_change = false;
  size_t bytes = 0;
  auto scan = [&](const tree_file& file) -> outcome<void> {
    auto uid = noting.user(file.facts.stx_uid), gid = noting.group(file.facts.stx_gid);
    TRY(each_changed_acl(file, noting, [](auto, auto&) { return outcome<void>{}; }));
    auto saved = TRY(locks_of(file));
    auto capability = TRY(file.attribute(capability_name));
    auto shifted = ids.attribute(capability_name, capability);
    bool owner_changes = uid != file.facts.stx_uid || gid != file.facts.stx_gid;
    capabilities_change |= shifted != capability;
    if (owner_changes || shifted != capability) saved.capability = shifted;
    if (owner_changes) saved.set_id_bits = file.facts.stx_mode & (S_ISUID | S_ISGID);
    if (saved.set_id_bits || saved.lock_flags || saved.read_only || !saved.capability.empty()) {
      saved.path = file.path;
      bytes += sizeof saved + saved.path.size();
      journal.files.push_back(std::move(saved));
    }
    if (bytes <= shift_journal::bytes_max / 2 && users.size() + groups.size() <= distinct_ids_max) return {};
    return fail(fault::too_large, "Cannot shift the IDs of the volume: it has too many different owners, or too many "
                                  "files with set-ID bits or capabilities");
  };
  TRY(each_file(tree, scan));
  auto& [first, second] = journal.phases;
  split_into_phases(users, first.users, second.users);
  split_into_phases(groups, first.groups, second.groups);
  if (first.empty() && !capabilities_change) return std::nullopt;
  return journal;
}

outcome<void> run_shift_phase(const shifted_tree& tree, const shift_journal& journal, size_t phase) {
  const id_translation ids{by_table(journal.phases.at(phase).users), by_table(journal.phases.at(phase).groups)};
  TRY(set_subvolumes(tree, journal, false));
  TRY(set_lock_flags(tree, journal, false));
  auto shift = [&](const tree_file& file) -> outcome<void> {
    auto uid = ids.user(file.facts.stx_uid), gid = ids.group(file.facts.stx_gid);
    if (uid != file.facts.stx_uid || gid != file.facts.stx_gid)
      TRY(file.check(fchownat(file.fd.get(), "", uid, gid, AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW) == 0));
    return each_changed_acl(file, ids, [&](auto name, auto& value) { return file.set_attribute(name, value); });
  };
  TRY(each_file(tree, shift));
  if (phase == 0 && !journal.phases[1].empty()) return {};
  auto is_privileged = [](const saved_file& saved) { return saved.set_id_bits != 0 || !saved.capability.empty(); };
  TRY(each_saved(tree, journal, is_privileged, restore_privileges));
  TRY(set_lock_flags(tree, journal, true));
  return set_subvolumes(tree, journal, true);
}

} // namespace troupe
