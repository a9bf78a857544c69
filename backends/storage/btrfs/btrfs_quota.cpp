#include "backends/storage/btrfs/btrfs_quota.hpp"

#include "messages/try.hpp"
#include "messages/unique_fd.hpp"

#include <btrfsutil.h>
#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <linux/btrfs.h>
#include <linux/btrfs_tree.h>
#include <sys/ioctl.h>

namespace troupe {
namespace {

constexpr uint64_t no_limit = ~uint64_t{0}; // the kernel's word for "take the limit away"

bool id_of(int subvolume, uint64_t& id) { return btrfs_util_subvolume_id_fd(subvolume, &id) == BTRFS_UTIL_OK; }

int set_limit(int subvolume, uint64_t id, uint64_t bytes) {
  btrfs_ioctl_qgroup_limit_args wanted{};
  wanted.qgroupid = id;
  wanted.lim.flags = BTRFS_QGROUP_LIMIT_MAX_RFER;
  wanted.lim.max_rfer = bytes == 0 ? no_limit : bytes;
  if (ioctl(subvolume, BTRFS_IOC_QGROUP_LIMIT, &wanted) == 0) return 0;
  if (errno != EDQUOT) return errno;
  // Newer kernels charge the change to the subvolume of the descriptor, so a full one is changed from its directory.
  const unique_fd outside{openat(subvolume, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
  return outside && ioctl(outside.get(), BTRFS_IOC_QGROUP_LIMIT, &wanted) == 0 ? 0 : errno;
}

bool are_off(int error) { return error == ENOTCONN || error == EINVAL; }

int turn_on(int subvolume) {
  btrfs_ioctl_quota_ctl_args control{};
  control.cmd = BTRFS_QUOTA_CTL_ENABLE;
  return ioctl(subvolume, BTRFS_IOC_QUOTA_CTL, &control) == 0 ? 0 : errno;
}

/// None: the file system's quotas are off, or have no such item.
template <class Item>
std::optional<Item> quota_item(int subvolume, uint32_t type, uint64_t id) {
  btrfs_ioctl_search_args search{};
  auto& key = search.key;
  key.tree_id = BTRFS_QUOTA_TREE_OBJECTID;
  key.min_type = key.max_type = type;
  key.min_offset = key.max_offset = id;
  key.max_transid = ~uint64_t{0};
  key.nr_items = 1;
  if (ioctl(subvolume, BTRFS_IOC_TREE_SEARCH, &search) != 0 || key.nr_items != 1) return std::nullopt;
  Item found;
  std::memcpy(&found, search.buf + sizeof(btrfs_ioctl_search_header), sizeof found);
  return found;
}

/// 0: none, or the caller may not read it.
uint64_t limit_of(int subvolume) {
  uint64_t id = 0;
  auto limit =
      id_of(subvolume, id) ? quota_item<btrfs_qgroup_limit_item>(subvolume, BTRFS_QGROUP_LIMIT_KEY, id) : std::nullopt;
  return limit && (le64toh(limit->flags) & BTRFS_QGROUP_LIMIT_MAX_RFER) != 0 ? le64toh(limit->max_rfer) : 0;
}

// The kernel can give up counting, for example when a large subvolume is deleted, and then enforces no limit until a
// rescan. It reports that to nobody. A rescan runs in the background, and a refused one is asked for again next time.
void rescan_if_inconsistent(int subvolume) {
  auto status = quota_item<btrfs_qgroup_status_item>(subvolume, BTRFS_QGROUP_STATUS_KEY, 0);
  const uint64_t flags = status ? le64toh(status->flags) : 0;
  if ((flags & BTRFS_QGROUP_STATUS_FLAG_INCONSISTENT) == 0 || (flags & BTRFS_QGROUP_STATUS_FLAG_RESCAN) != 0) return;
  btrfs_ioctl_quota_rescan_args whole{};
  ioctl(subvolume, BTRFS_IOC_QUOTA_RESCAN, &whole);
}

} // namespace

outcome<void> limit_subvolume(int subvolume, uint64_t bytes) {
  uint64_t id = 0;
  if (!id_of(subvolume, id)) return fail_errno(errno, "Cannot identify the subvolume to limit");
  int error = set_limit(subvolume, id, bytes);
  if (are_off(error) && bytes == 0) return {};
  if (error == 0 && bytes > 0) rescan_if_inconsistent(subvolume);
  if (are_off(error)) {
    if (error = turn_on(subvolume); error == 0) error = set_limit(subvolume, id, bytes);
  }
  return error == 0 ? outcome<void>{} : fail_errno(error, "Cannot limit the size of the volume");
}

std::optional<uint64_t> subvolume_usage(int subvolume) noexcept {
  uint64_t id = 0;
  if (!id_of(subvolume, id)) return std::nullopt;
  auto found = quota_item<btrfs_qgroup_info_item>(subvolume, BTRFS_QGROUP_INFO_KEY, id);
  if (!found) return std::nullopt;
  rescan_if_inconsistent(subvolume);
  return le64toh(found->rfer);
}

outcome<void> remove_limit(int subvolume) {
  return limit_of(subvolume) == 0 ? outcome<void>{} : limit_subvolume(subvolume, 0);
}

outcome<void> without_limit(int subvolume, const std::function<outcome<void>()>& work) {
  const auto limit = limit_of(subvolume);
  if (limit == 0) return work();
  TRY(limit_subvolume(subvolume, 0));
  auto done = work();
  TRY(limit_subvolume(subvolume, limit));
  return done;
}

} // namespace troupe
