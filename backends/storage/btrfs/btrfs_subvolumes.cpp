#include "backends/storage/btrfs/btrfs_subvolumes.hpp"

#include "backends/storage/btrfs/btrfs_quota.hpp"
#include "backends/storage/tree.hpp"
#include "messages/try.hpp"
#include "messages/unique_fd.hpp"

#include <algorithm>
#include <array>
#include <btrfsutil.h>
#include <cerrno>
#include <climits>
#include <cstdlib>
#include <cstring>
#include <endian.h>
#include <fcntl.h>
#include <linux/btrfs_tree.h>
#include <linux/magic.h>
#include <memory>
#include <optional>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <vector>

namespace troupe {
namespace {

using subvolume_facts = struct btrfs_util_subvolume_info;
using iterator_ptr = std::unique_ptr<btrfs_util_subvolume_iterator, void (*)(btrfs_util_subvolume_iterator*)>;

iterator_ptr nested(int subvolume, int flags) {
  btrfs_util_subvolume_iterator* raw = nullptr;
  if (btrfs_util_create_subvolume_iterator_fd(subvolume, 0, flags, &raw) != BTRFS_UTIL_OK) raw = nullptr;
  return {raw, btrfs_util_destroy_subvolume_iterator};
}

outcome<void> failed(btrfs_util_error code, int number, const std::string& what) {
  if (number == EEXIST) return fail(fault::already_exists, what + ": it already exists");
  if (number != 0) return fail_errno(number, what);
  return fail(fault::backend_failed, what + ": " + btrfs_util_strerror(code));
}

tl::unexpected<error> path_too_long() {
  return fail(fault::too_large, "Cannot snapshot a nested btrfs subvolume whose path is longer than about " +
                                    std::to_string(BTRFS_INO_LOOKUP_PATH_MAX) + " bytes");
}

// A snapshot holds an empty directory in the place of each nested subvolume. The paths were the guest's a moment ago.
// Those that are to be read-only go into `sealed`.
outcome<void> snapshot_nested(int source, int target, const std::string& path, std::vector<std::string>& sealed) {
  if (path.size() >= BTRFS_INO_LOOKUP_PATH_MAX) return path_too_long();
  unique_fd from{open_below(source, path.c_str(), O_RDONLY)};
  auto slash = path.rfind('/');
  auto name = slash == path.npos ? path : path.substr(slash + 1);
  unique_fd into{open_below(target, slash == path.npos ? "." : path.substr(0, slash).c_str(), O_RDONLY)};
  if (!from || !into) return fail_errno(errno, "Cannot open the nested subvolume " + path);
  if (unlinkat(into.get(), name.c_str(), AT_REMOVEDIR) != 0 && errno != ENOENT)
    return fail_errno(errno, "Cannot remove the placeholder of the nested subvolume " + path);
  auto code = btrfs_util_create_snapshot_fd2(from.get(), into.get(), name.c_str(), 0, nullptr, nullptr);
  if (code != BTRFS_UTIL_OK) return failed(code, errno, "Cannot snapshot the nested subvolume " + path);
  if (is_read_only(from.get())) sealed.push_back(path);
  return {};
}

// When all are there: in a read-only one no other is made.
outcome<void> seal(int target, const std::vector<std::string>& nested) {
  for (auto& path : nested)
    if (unique_fd made{open_below(target, path.c_str(), O_RDONLY)}; !made || !set_read_only(made.get(), true))
      return fail_errno(errno, "Cannot set the nested subvolume " + path + " read-only");
  return {};
}

outcome<void> snapshot_all_nested(int source, int made, const std::string& target) {
  auto all = nested(source, 0);
  if (!all) return fail(fault::backend_failed, "Cannot list the subvolumes nested in the source of " + target);
  for (std::vector<std::string> sealed;;) {
    char* path = nullptr;
    auto code = btrfs_util_subvolume_iterator_next(all.get(), &path, nullptr);
    if (code == BTRFS_UTIL_ERROR_STOP_ITERATION) return seal(made, sealed);
    if (code == BTRFS_UTIL_ERROR_INO_LOOKUP_FAILED && errno == ENAMETOOLONG) return path_too_long();
    if (code != BTRFS_UTIL_OK) return failed(code, 0, "Cannot list the subvolumes nested in the source of " + target);
    std::unique_ptr<char, void (*)(void*)> owned{path, std::free};
    if (auto done = snapshot_nested(source, made, path, sealed); !done) return done;
  }
}

using raw_uuid = std::array<uint8_t, BTRFS_UUID_SIZE>;

// `inside` is any open file of the file system. Its UUID tree has the subvolume's ID.
std::optional<subvolume_facts> find_subvolume(int inside, const raw_uuid& uuid) {
  uint64_t halves[2];
  std::memcpy(halves, uuid.data(), sizeof halves);
  btrfs_ioctl_search_args search{};
  search.key.tree_id = BTRFS_UUID_TREE_OBJECTID;
  search.key.min_objectid = search.key.max_objectid = le64toh(halves[0]);
  search.key.min_type = search.key.max_type = BTRFS_UUID_KEY_SUBVOL;
  search.key.min_offset = search.key.max_offset = le64toh(halves[1]);
  search.key.max_transid = UINT64_MAX;
  search.key.nr_items = 1;
  if (ioctl(inside, BTRFS_IOC_TREE_SEARCH, &search) != 0 || search.key.nr_items == 0) return std::nullopt;
  uint64_t id = 0;
  std::memcpy(&id, search.buf + sizeof(btrfs_ioctl_search_header), sizeof id);
  subvolume_facts found{};
  bool exists = btrfs_util_subvolume_info_fd(inside, le64toh(id), &found) == BTRFS_UTIL_OK;
  return exists && std::to_array(found.uuid) == uuid ? std::optional{found} : std::nullopt;
}

/// A walk from a subvolume through its ancestors. The numbers are transactions.
struct ancestor_walk {
  std::optional<subvolume_facts> facts; // of the subvolume that it has reached, unless that was deleted
  raw_uuid uuid = std::to_array(facts->uuid);
  uint64_t last_write = facts->ctransid; // a snapshot inherits this
  uint64_t forked_at = UINT64_MAX;       // from the reached subvolume
  uint64_t writes_after = UINT64_MAX;    // the subvolumes that it has passed were written only later

  /// 0: the walk cannot go on.
  uint64_t snapshot_time() const {
    return facts && std::to_array(facts->parent_uuid) != raw_uuid{} ? facts->otransid : 0;
  }

  void go_to_parent(int inside) {
    forked_at = facts->otransid;
    if (facts->ctransid > forked_at) writes_after = forked_at;
    uuid = std::to_array(facts->parent_uuid);
    facts = find_subvolume(inside, uuid);
  }

  /// At the common ancestor: whether all writes that only this side has came after the other side's last one.
  bool follows(const ancestor_walk& other) const {
    return other.last_write <= (forked_at > other.forked_at ? std::min(writes_after, other.forked_at) : writes_after);
  }
};

} // namespace

// Two branches that were written in the same transaction can have equal inodes too, despite their common ancestor.
bool have_one_history(int one, int other) {
  subvolume_facts of_one{}, of_other{};
  if (btrfs_util_subvolume_info_fd(one, 0, &of_one) != BTRFS_UTIL_OK ||
      btrfs_util_subvolume_info_fd(other, 0, &of_other) != BTRFS_UTIL_OK)
    return false;
  ancestor_walk left{of_one}, right{of_other};
  while (left.uuid != right.uuid) {
    auto& younger = left.snapshot_time() > right.snapshot_time() ? left : right;
    if (younger.snapshot_time() == 0) return false;
    younger.go_to_parent(one);
  }
  return left.follows(right) || right.follows(left);
}

bool is_on_btrfs(int file) noexcept {
  struct statfs fs;
  return fstatfs(file, &fs) == 0 && fs.f_type == BTRFS_SUPER_MAGIC;
}

bool is_subvolume(int directory) noexcept {
  struct stat found;
  return fstat(directory, &found) == 0 && found.st_ino == BTRFS_FIRST_FREE_OBJECTID && S_ISDIR(found.st_mode) &&
         is_on_btrfs(directory);
}

bool is_read_only(int subvolume) noexcept {
  bool yes = false;
  return btrfs_util_get_subvolume_read_only_fd(subvolume, &yes) == BTRFS_UTIL_OK && yes;
}

bool set_read_only(int subvolume, bool wanted) noexcept {
  if (is_read_only(subvolume) == wanted) return true; // setting it commits a transaction
  auto change = [&] { return btrfs_util_set_subvolume_read_only_fd(subvolume, wanted) == BTRFS_UTIL_OK; };
  if (bool is_changed = change(); is_changed || errno != EDQUOT) return is_changed;
  auto again = [&] { return change() ? outcome<void>{} : fail_errno(errno, "Cannot change the subvolume"); };
  return without_limit(subvolume, again).has_value();
}

outcome<void> make_subvolume(const std::string& path) {
  errno = 0;
  auto code = btrfs_util_create_subvolume(path.c_str(), 0, nullptr, nullptr);
  return code == BTRFS_UTIL_OK ? outcome<void>{} : failed(code, errno, "Cannot create the subvolume " + path);
}

outcome<void> make_subvolume(int parent, const char* name) {
  errno = 0;
  auto code = btrfs_util_create_subvolume_fd(parent, name, 0, nullptr, nullptr);
  return code == BTRFS_UTIL_OK ? outcome<void>{}
                               : failed(code, errno, std::string{"Cannot create the nested subvolume "} + name);
}

outcome<void> make_flat_snapshot(int source, const std::string& target, bool read_only) {
  errno = 0;
  auto code = btrfs_util_create_snapshot_fd(source, target.c_str(),
                                            read_only ? BTRFS_UTIL_CREATE_SNAPSHOT_READ_ONLY : 0, nullptr, nullptr);
  return code == BTRFS_UTIL_OK ? outcome<void>{} : failed(code, errno, "Cannot create the snapshot " + target);
}

std::string subvolume_uuid(const std::string& path) {
  unique_fd volume{open(path.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)};
  btrfs_ioctl_get_subvol_info_args info{};
  // Linux 6.1 reports success as 1.
  if (!volume || !is_subvolume(volume.get()) || ioctl(volume.get(), BTRFS_IOC_GET_SUBVOL_INFO, &info) < 0) return {};
  std::string out;
  for (size_t i = 0; i < sizeof info.uuid; ++i) {
    if (i == 4 || i == 6 || i == 8 || i == 10) out += '-';
    for (int digit : {info.uuid[i] >> 4, info.uuid[i] & 15}) out += "0123456789abcdef"[digit];
  }
  return out;
}

outcome<void> make_snapshot(int source, const std::string& target) {
  TRY(make_flat_snapshot(source, target, false));
  if (!has_nested_subvolumes(source)) return {};
  unique_fd made{open(target.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)};
  if (!made) return fail_errno(errno, "Cannot open the snapshot " + target);
  return without_limit(made.get(), [&] { return snapshot_all_nested(source, made.get(), target); });
}

bool has_nested_subvolumes(int subvolume) noexcept {
  auto all = nested(subvolume, 0);
  return !all || btrfs_util_subvolume_iterator_next(all.get(), nullptr, nullptr) != BTRFS_UTIL_ERROR_STOP_ITERATION;
}

bool delete_subvolume(int parent, const char* name, int subvolume) noexcept {
  if (btrfs_util_delete_subvolume_fd(parent, name, 0) == BTRFS_UTIL_OK) return true;
  uint64_t id = 0;
  for (auto all = nested(subvolume, BTRFS_UTIL_SUBVOLUME_ITERATOR_POST_ORDER); all;)
    if (btrfs_util_subvolume_iterator_next(all.get(), nullptr, &id) != BTRFS_UTIL_OK ||
        btrfs_util_delete_subvolume_by_id_fd(subvolume, id) != BTRFS_UTIL_OK)
      break;
  return btrfs_util_delete_subvolume_fd(parent, name, 0) == BTRFS_UTIL_OK;
}

} // namespace troupe
