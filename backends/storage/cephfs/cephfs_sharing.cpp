// The members coordinate through files beside a volume's content, which guests cannot reach. Ceph keeps their locks for
// the whole cluster, and drops those of a member whose session has ended.
#include "backends/host/replace_file.hpp"
#include "backends/storage/cephfs/cephfs_driver.hpp"
#include "backends/storage/run_program.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/uuid.hpp"

#include <sys/file.h>

namespace troupe {
namespace {

constexpr std::string_view claim_prefix = "user.";
// One failover evicts a member once, however many instances it had.
constexpr std::chrono::seconds eviction_validity{20};

std::string own_directory_of(const root_mount& volume) { return volume.path.substr(0, volume.path.rfind('/')); }
// A link whose text is the holder that has retired the content.
std::string retired_mark(const root_mount& volume) { return own_directory_of(volume) + "/retired"; }

/// busy: with LOCK_NB, somebody else has it.
outcome<unique_fd> locked_file(const std::string& path, int operation) {
  auto file = TRY(open_path(path, O_RDWR | O_CREAT | O_NOFOLLOW));
  while (flock(file.get(), operation) != 0) {
    if (errno == EWOULDBLOCK) return fail(fault::busy, path + " is locked");
    if (errno != EINTR) return fail_errno(errno, "Cannot lock " + path);
  }
  return file;
}

} // namespace

outcome<void> cephfs_driver::check_takeover(const std::vector<std::string>& holders, const volume_id& id) const {
  return require_up().and_then([&] { return members_->check_takeover(holders, id); });
}

// The old holder can no longer replace the content that it has retired.
outcome<void> cephfs_driver::take_over(const std::vector<std::string>& holders, const volume_id& id) const {
  TRY(require_up());
  TRY(members_->take_over(holders, id));
  if (auto taken = content_of(id); taken && taken->snapshot.empty()) unlink(retired_mark(mounted(*taken)).c_str());
  return {};
}

// A takeover may move the link to the first holder while the others are searched, so that one is tried again.
outcome<root_mount> cephfs_driver::use_from(const std::vector<std::string>& holders, const volume_id& id) {
  TRY(require_up());
  TRY(check_kind(id));
  for (size_t i = 0; !holders.empty() && i <= holders.size(); ++i) {
    auto& holder = holders[i % holders.size()];
    if (!is_uuid(holder)) continue;
    auto found = content::read(pool_layout{place_.name, root_ + "/.members/" + holder}.path(id));
    if (found || found.error().code != fault::not_found) return mounted(TRY(std::move(found)));
  }
  return fail(fault::not_found,
              "The storage volume " + id.name + " is not in its pool; it may be in the middle of a change");
}

outcome<unique_fd> cephfs_driver::lock(const root_mount& volume) {
  auto locked = TRY(locked_file(own_directory_of(volume) + "/lock", LOCK_EX));
  char holder[64];
  auto size = readlink(retired_mark(volume).c_str(), holder, sizeof holder);
  if (size < 0 && errno != ENOENT) return fail_errno(errno, "Cannot read " + retired_mark(volume));
  if (size < 0 || std::string_view{holder, static_cast<size_t>(size)} == holder_) return locked;
  return fail(fault::busy, "Another cluster member is restoring, refreshing or moving the storage volume; try again");
}

// Closing the file waits for Ceph, so the thread that drops the claim does not do it.
outcome<std::shared_ptr<const void>> cephfs_driver::claim(const root_mount& volume) {
  auto path = own_directory_of(volume) + '/' + std::string{claim_prefix} + holder_;
  auto locked = locked_file(path, LOCK_SH);
  // A client that has lost its session refuses to lock the files that it had locked before.
  if (!locked && unlink(path.c_str()) == 0) locked = locked_file(path, LOCK_SH);
  auto file = std::make_shared<unique_fd>(TRY(std::move(locked)));
  return std::shared_ptr<const void>{this, [file, aside = place_.aside](const void*) {
                                       auto close = [file] { file->reset(); };
                                       aside ? aside(close) : close();
                                     }};
}

outcome<bool> cephfs_driver::is_claimed_elsewhere(const root_mount& volume) {
  auto own = own_directory_of(volume);
  for (auto names = TRY(read_names(own)); auto& name : names) {
    if (!name.starts_with(claim_prefix) || name.substr(claim_prefix.size()) == holder_) continue;
    auto unclaimed = locked_file(own + '/' + name, LOCK_EX | LOCK_NB);
    if (!unclaimed && unclaimed.error().code == fault::busy) return true;
    TRY(std::move(unclaimed));
  }
  return false;
}

outcome<void> cephfs_driver::retire(const volume_id& id, bool retired) {
  auto volume = use(id);
  if (!volume)
    return !retired && volume.error().code == fault::not_found ? outcome<void>{} : tl::unexpected{volume.error()};
  auto mark = retired_mark(*volume);
  if (!retired)
    return unlink(mark.c_str()) == 0 || errno == ENOENT ? outcome<void>{} : fail_errno(errno, "Cannot remove " + mark);
  auto locked = TRY(lock(*volume));
  if (TRY(is_claimed_elsewhere(*volume)))
    return fail(fault::in_use, "The storage volume is in use by an instance on another cluster member");
  if (symlink(holder_.c_str(), mark.c_str()) != 0 && errno != EEXIST) return fail_errno(errno, "Cannot create " + mark);
  return sync_folder_of(mark);
}

// Ceph also blocklists the client. librados cannot send commands to a metadata server.
outcome<void> cephfs_driver::evict(const std::string& holder) {
  TRY(require_up());
  std::lock_guard one_at_a_time{evicting_};
  if (auto last = evicted_.find(holder);
      last != evicted_.end() && std::chrono::steady_clock::now() < last->second + eviction_validity)
    return {};
  auto client = TRY(client_of(holder));
  auto at = site();
  auto done = client.empty() ? fail(fault::not_found, "The ID of its CephFS client is not known")
                             : run_program({"ceph", "--cluster", at.cluster, "--id", at.user, "tell",
                                            "mds." + at.file_system + ":0", "client", "evict", "id=" + client},
                                           {.deadline = std::chrono::seconds{30}});
  evicted_[holder] = std::chrono::steady_clock::now();
  return done.map([](auto&&) {});
}

} // namespace troupe
