#include "backends/storage/dir/shared_folder.hpp"

#include "backends/host/replace_file.hpp"
#include "backends/storage/mounts.hpp"
#include "backends/storage/pool_volumes.hpp"
#include "backends/storage/root_disk.hpp"
#include "backends/storage/volume_labels.hpp"
#include "messages/try.hpp"

#include <cerrno>
#include <cstdio>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe {
namespace {

// A label is no more than a help for recovery.
void move_label(const pool_layout& from, const pool_layout& to, const volume_id& id) {
  auto kind = '/' + id.kind, name = kind + '/' + id.name;
  ::mkdir((to.labels() + kind).c_str(), 0700);
  static_cast<void>(::rename((from.labels() + name).c_str(), (to.labels() + name).c_str()));
}

bool is_holder(std::string_view value) {
  return value.size() == 36 && value.find_first_not_of("0123456789abcdef-") == value.npos;
}

} // namespace

constexpr value_form holder_form{"string", "a UUID", is_holder};

shared_folder::shared_folder(std::string pool, std::string source, std::string_view holder)
    : pool_{std::move(pool)}, source_{std::move(source)}, own_{pool_, source_ + '/' + std::string{holder}} {}

outcome<std::optional<pool_layout>> shared_folder::find(const std::vector<std::string>& holders,
                                                        const volume_id& id) const {
  for (auto& holder : holders) {
    pool_layout theirs{pool_, source_ + '/' + holder};
    if (!is_holder(holder) || theirs.directory() == own_.directory()) continue;
    if (!theirs.require_made())
      return fail(fault::not_found, "The other member's directory of storage pool " + pool_ + " is not in " + source_ +
                                        "; the source must be the same shared directory on all members");
    auto there = theirs.exists(id);
    if (!there) return tl::unexpected{there.error()};
    if (*there) return std::optional{theirs};
  }
  return std::optional<pool_layout>{};
}

outcome<void> shared_folder::check_takeover(const std::vector<std::string>& holders, const volume_id& id) const {
  auto theirs = find(holders, id);
  auto here = own_.exists(id);
  if (!theirs || !here) return tl::unexpected{theirs ? here.error() : theirs.error()};
  if (!*theirs && *here) return {}; // an earlier heir had not taken it from this member yet
  if (!*theirs)
    return fail(fault::not_found, "The storage volume " + id.kind + '/' + id.name + " is not in " + source_);
  return *here ? fail(fault::already_exists, "The storage volume " + own_.path(id) + " already exists")
               : outcome<void>{};
}

outcome<void> shared_folder::take_over(const std::vector<std::string>& holders, const volume_id& id) const {
  auto here = own_.exists(id);
  if (!here) return tl::unexpected{here.error()};
  if (*here) return own_.sync(id);
  auto theirs = find(holders, id);
  if (!theirs || !*theirs) return theirs.map([](auto&&) {});
  if (::rename((*theirs)->path(id).c_str(), own_.path(id).c_str()) != 0)
    return fail_errno(errno, "Cannot take over the storage volume " + (*theirs)->path(id));
  move_label(**theirs, own_, id);
  return (*theirs)->sync(id).and_then([&] { return own_.sync(id); });
}

outcome<root_mount> shared_folder::use_from(const std::vector<std::string>& holders, const volume_id& id) const {
  return lend_directory(TRY(find(holders, id)).value_or(own_), id);
}

outcome<void> shared_folder::link_disk(const std::string& holder, const volume_id& id,
                                       const staged_volume& staged) const {
  auto disk = TRY(use_from({holder}, id)).disk;
  auto directory = own_.incomplete() + staged.path.substr(staged.path.rfind('/'));
  if (::link(disk.c_str(), (directory + '/' + root_disk_name).c_str()) != 0)
    return fail_errno(errno, "Cannot create a hard link to " + disk);
  return sync_folder(directory);
}

outcome<void> shared_folder::destroy_twin(const std::string& holder, const std::string& keeper,
                                          const volume_id& id) const {
  pool_layout theirs{pool_, source_ + '/' + holder}, kept{pool_, source_ + '/' + keeper};
  auto disk_in = [&](const pool_layout& layout) { return layout.path(id) + '/' + root_disk_name; };
  if (holder == keeper || !is_same_file(disk_in(theirs), disk_in(kept))) return {};
  auto discarded = TRY(own_.stage());
  if (::rename(theirs.path(id).c_str(), discarded.path.c_str()) != 0)
    return fail_errno(errno, "Cannot remove " + theirs.path(id));
  volume_labels{theirs.labels()}.remove(id);
  return theirs.sync(id);
}

} // namespace troupe
