// Destroys parts. A dataset whose snapshots are still needed is hidden below deleted/ until they are gone.
// Only the thread that empties the trash changes names, so it uses them without a lock.
#include "backends/storage/managed/host_scans.hpp"
#include "backends/storage/zfs/zfs_store.hpp"
#include "backends/storage/zfs/zvol_device.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <sys/stat.h>

namespace troupe {

// False: it has clones, and has only given up its name.
outcome<bool> zfs_store::remove_snapshot(const std::string& handle, const zfs_part& part) {
  auto facts = TRY(calls_.snapshots(part.name));
  auto needs_it = [&](auto& clone) { return !part.is_zoned || !clone.starts_with(dataset_of(part.name) + '/'); };
  if (!facts.empty() && std::ranges::any_of(facts[0].clones, needs_it))
    return set_name(handle, dataset_of(part.name) + '@' + handle).map([](bool) { return false; });
  if (part.is_zoned) {
    auto all = TRY(descendants_of(part));
    all.push_back(part.name);
    return destroy_deferred(all).map([] { return true; });
  }
  return calls_.change({{"call", "destroy_snapshots"}, {"names", {{part.name, true}}}}, "Cannot destroy " + part.name)
      .map([] { return true; });
}

// Returns its new name.
outcome<std::string> zfs_store::hide(const std::string& handle) {
  auto former = TRY(find_part(handle)).name;
  auto own = former.substr(base().size() + 1);
  if (own.starts_with("deleted/")) return former;
  auto name = name_by_handle("deleted/" + own.substr(0, own.find('/')), handle);
  if (!TRY(set_name(handle, name)))
    return fail(fault::in_use, "The deleted volume " + former + " cannot be renamed, because " + name + " exists");
  change_part(handle, [&](zfs_part& now) { now.was_named = former; });
  return name;
}

// True: snapshots of `origin` have moved to the clone. Its own may have the same names as those that stay behind, so
// the result is read back, and compared by GUID. A quota, a snapshot in use or two of one name prevent a promotion,
// and then all stays as it is.
outcome<bool> zfs_store::promote(const std::string& clone, const std::string& origin) {
  std::unique_lock naming{naming_};
  std::map<zfs_snapshot_id, std::string> former_names;
  for (auto before = TRY(calls_.snapshots(origin)); auto& each : before) former_names[each.id] = each.name;
  static_cast<void>(calls_.change({{"call", "promote"}, {"name", clone}}, "Cannot promote " + clone));
  bool has_moved = false;
  for (auto after = TRY(calls_.snapshots(clone)); auto& each : after) {
    auto former = former_names.find(each.id);
    if (former == former_names.end()) continue;
    note_new_name(former->second, each.name);
    has_moved = true;
  }
  return has_moved;
}

// The clone that has taken the name of the hidden dataset, as after a restore, or else its only one gets its snapshots,
// which leaves the layout that LXD has. An image keeps its own. Empty: no clone gets them.
outcome<std::string> zfs_store::clone_to_promote(const zfs_part& hidden,
                                                 const std::vector<zfs_snapshot_facts>& snapshots,
                                                 const handle_test& is_in_catalog) {
  auto deleted = base() + "/deleted/";
  std::vector<std::string> clones;
  for (const auto& each : snapshots)
    std::ranges::copy_if(each.clones, std::back_inserter(clones), [&](auto& clone) {
      return !clone.starts_with(deleted) && is_in_catalog(handle_named(clone)) && !is_zoned(clone);
    });
  if (std::ranges::count(clones, hidden.was_named) > 0) clones = {hidden.was_named};
  if (clones.size() != 1 || hidden.name.starts_with(deleted + "images/")) return std::string{};
  auto handle = handle_named(clones[0]);
  if (!TRY(locate(handle)) || handle != handle_named(clones[0])) return std::string{};
  return clones[0];
}

// True: the hidden dataset has fewer snapshots than before.
outcome<bool> zfs_store::keep_for_snapshots(const std::string& handle, const handle_test& is_in_catalog) {
  auto part = TRY(find_part(handle));
  auto snapshots = TRY(calls_.snapshots(part.name));
  if (snapshots.empty()) return true;
  auto clone = TRY(clone_to_promote(part, snapshots, is_in_catalog));
  if (!clone.empty() && TRY(promote(clone, part.name))) return true;
  auto is_own = [&](auto& snapshot) { return is_in_catalog(handle_named(snapshot.name)); };
  if (!std::ranges::all_of(snapshots, is_own)) return outlast_foreign_snapshots(handle, is_in_catalog);
  if (part.is_rolled_back) return false;
  TRY(calls_.change({{"call", "rollback"}, {"name", part.name}, {"other", snapshots.back().name}},
                    "Cannot free the space of " + part.name));
  change_part(handle, [](zfs_part& now) { now.is_rolled_back = true; });
  return false;
}

outcome<bool> zfs_store::remove_dataset(const std::string& handle, const handle_test& is_in_catalog) {
  while (!TRY(calls_.snapshots(TRY(find_part(handle)).name)).empty()) {
    TRY(hide(handle));
    if (!TRY(keep_for_snapshots(handle, is_in_catalog))) return false;
  }
  auto part = TRY(find_part(handle));
  auto gone = calls_.change({{"call", "destroy"}, {"name", part.name}}, "Cannot destroy " + part.name);
  if (gone || !TRY(calls_.exists(part.name))) return true;
  if (gone.error().code != fault::in_use) return tl::unexpected{gone.error()};
  auto name = TRY(hide(handle));
  auto device = part.is_zvol ? open_zvol(name, {}) : std::nullopt;
  struct stat facts {};
  if (device && fstat(device->device.get(), &facts) == 0) device.reset();
  return fail(fault::in_use, "The deleted volume " + name + " is held by " + holder_of(facts.st_rdev, name));
}

outcome<bool> zfs_store::remove_located(const std::string& handle, const handle_test& is_in_catalog) {
  auto part = TRY(find_part(handle));
  if (is_snapshot_name(part.name)) return remove_snapshot(handle, part);
  if (part.is_zoned) return destroy_tree(TRY(hide(handle)), is_in_catalog);
  return remove_dataset(handle, is_in_catalog);
}

outcome<bool> zfs_store::remove(const std::string& handle, const handle_test& is_in_catalog) {
  if (calls_.take_timeout()) TRY(load_parts());
  if (TRY(locate(handle)) && !TRY(remove_located(handle, is_in_catalog))) return false;
  forget(handle);
  return true;
}

} // namespace troupe
