// Datasets that a container manages itself (zfs.delegate). They have zoned=on, so the host ignores the mount points
// that the container sets. Troupe's snapshots of them are recursive, and keep their handles as names: the container's
// own snapshots may have any other name.
#include "backends/storage/run_program.hpp"
#include "backends/storage/zfs/zfs_driver.hpp"
#include "backends/storage/zfs/zfs_store.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>

namespace troupe {
namespace {

constexpr std::chrono::hours replication_deadline{24};

std::string suffix_of(const std::string& snapshot) { return snapshot.substr(snapshot.find('@')); }

} // namespace

outcome<void> check_delegation(const part_request& part) {
  if (!is_true(get(part.options, "zfs.delegate")) || part.handle.ends_with(disk_suffix)) return {};
  if (part.is_block) return fail(fault::invalid, "A volume with zfs.block_mode cannot have zfs.delegate");
  auto version = zfs_version();
  if (!version.starts_with("0.") && !version.starts_with("2.0.") && !version.starts_with("2.1.")) return {};
  return fail(fault::unsupported, "The config key zfs.delegate needs ZFS 2.2 or later; this server has " + version);
}

outcome<std::string> zfs_store::delegate(const part_request& wanted) {
  TRY(check_delegation(wanted));
  TRY(confirm(wanted.handle));
  auto naming = lock_names();
  auto part = TRY(find_part(wanted.handle));
  if (!part.is_zoned) TRY(calls_.run({"zfs", "set", "-u", "zoned=on", part.name}));
  change_part(wanted.handle, [](zfs_part& now) { now.is_zoned = true; });
  return part.name;
}

// Of a snapshot: the same snapshot of each descendant, which those that were created later do not have.
outcome<std::vector<std::string>> zfs_store::descendants_of(const zfs_part& part) {
  auto at = part.name.find('@');
  if (!part.is_zoned || (at != part.name.npos && !is_handle(part.name.substr(at + 1))))
    return std::vector<std::string>{};
  return calls_.descendants(part.name.substr(0, at), at == part.name.npos ? "" : suffix_of(part.name));
}

outcome<bool> zfs_store::has_children(const std::string& handle) {
  auto naming = lock_names();
  return !TRY(descendants_of(TRY(find_part(handle)))).empty();
}

// The container may destroy a dataset between the listing and the snapshot.
outcome<void> zfs_store::snapshot_tree(const std::string& handle, const zfs_part& dataset) {
  constexpr int attempts_max = 5;
  remember(handle, {.name = dataset.name + '@' + handle});
  auto children = TRY(descendants_of(dataset));
  for (int attempt = 1;; ++attempt) {
    nlohmann::json names{{dataset.name + '@' + handle, true}};
    for (auto& child : children) names[child + '@' + handle] = true;
    auto taken = calls_.change({{"call", "snapshot"}, {"names", names}, {"properties", {{snapshot_property, handle}}}},
                               "Cannot take a snapshot of " + dataset.name);
    if (taken || attempt == attempts_max) return taken;
    auto now = TRY(descendants_of(dataset));
    if (now == children) return taken;
    children = std::move(now);
  }
}

// ZFS keeps a snapshot that the container has cloned or holds until that ends.
outcome<void> zfs_store::destroy_deferred(const std::vector<std::string>& snapshots) {
  auto names = nlohmann::json::object();
  for (auto& name : snapshots) names[name] = true;
  if (names.empty()) return {};
  return calls_.change({{"call", "destroy_snapshots"}, {"names", names}, {"defer", true}},
                       "Cannot destroy " + snapshots.front());
}

// Clones would lack the container's snapshots, and the relations between its datasets. The stream also brings copies
// of Troupe's own snapshots, which nothing refers to.
outcome<void> zfs_store::replicate(const std::string& snapshot, const std::string& name) {
  constexpr const char* pipeline = R"(zfs send -R -s -L -e -c "$1" | zfs receive -u -o zoned=on -x troupe:volume "$2")";
  auto lock = TRY(lock_for_change(place_));
  TRY(run_program({"bash", "-o", "pipefail", "-c", pipeline, "bash", snapshot, name},
                  {lock.get(), replication_deadline}));
  auto fields = std::string{"name,"} + snapshot_property;
  auto listed = TRY(calls_.run({"zfs", "list", "-H", "-r", "-t", "snapshot", "-o", fields, name}));
  auto source = snapshot.substr(0, snapshot.find('@'));
  std::set<std::string> suffixes; // of ours, also of those that the source has lost meanwhile
  std::vector<std::string> all, copies;
  for (auto line : split_nonempty(listed, '\n')) {
    auto row = split(line, '\t');
    auto suffix = suffix_of(all.emplace_back(row[0]));
    if (all.back().starts_with(name + '@') && (is_handle(row.back()) || is_taken(source + suffix)))
      suffixes.insert(suffix);
  }
  std::ranges::copy_if(all, std::back_inserter(copies), [&](auto& each) {
    return suffixes.contains(suffix_of(each)) && (each.starts_with(name + '@') || is_handle(suffix_of(each).substr(1)));
  });
  return destroy_deferred(copies);
}

// False: it still has snapshots of Troupe's, which need the datasets below it. A snapshot that only has the name of a
// handle is the container's, or a copy that an interrupted `replicate` left.
outcome<bool> zfs_store::destroy_tree(const std::string& dataset, const handle_test& is_in_catalog) {
  std::vector<std::string> handles;
  std::unique_lock lock{mutex_};
  for (auto at = handles_.lower_bound(dataset + '@'); at != handles_.end() && at->first.starts_with(dataset + '@');)
    handles.push_back(at++->second);
  lock.unlock();
  if (std::ranges::any_of(handles, is_in_catalog)) return false;
  if (auto gone = calls_.run({"zfs", "destroy", "-r", dataset}); !gone && TRY(calls_.exists(dataset)))
    return fail(fault::in_use, "The deleted volume " + dataset + " cannot be destroyed: " + gone.error().message);
  for (auto& handle : handles) forget(handle);
  return true;
}

} // namespace troupe
