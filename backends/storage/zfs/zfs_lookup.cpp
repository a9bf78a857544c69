// Which dataset or snapshot has which handle. The labels in the zpool are the truth, and the maps in memory a cache.
#include "backends/storage/zfs/zfs_store.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>

namespace troupe {
namespace {

struct listed_dataset {
  zfs_store::zfs_part part;
  std::string label;
};

bool is_place_of_parts(std::string_view below_root) {
  return std::ranges::count(below_root, '/') == (below_root.starts_with("deleted/") ? 2 : 1);
}

/// The datasets that may be parts, oldest first.
outcome<std::vector<listed_dataset>> list_datasets(zfs_calls& calls, const std::string& root) {
  auto fields = std::string{"name,type,volmode,zoned,"} + dataset_property;
  auto listed = TRY(calls.run(
      {"zfs", "list", "-H", "-p", "-d", "3", "-t", "filesystem,volume", "-s", "createtxg", "-o", fields, root}));
  std::vector<listed_dataset> out;
  std::string inherited; // a pool in a delegated dataset is below a part of the outer server
  for (auto line : split_nonempty(listed, '\n')) {
    auto row = split(line, '\t');
    if (row.size() != 5) continue;
    if (row[0] == root) inherited = row[4];
    if (!row[0].starts_with(root + '/') || !is_place_of_parts(row[0].substr(root.size() + 1))) continue;
    out.push_back({.part = {.name = std::string{row[0]},
                            .is_zvol = row[1] == "volume",
                            .has_device = row[2] == "dev",
                            .is_zoned = row[3] == "on"},
                   .label = std::string{row[4]}});
  }
  for (auto& each : out)
    if (each.label == inherited) each.label.clear();
  return out;
}

/// The snapshots of these datasets that may be parts, oldest first.
outcome<std::vector<zfs_labelled_snapshot>> list_snapshots(zfs_calls& calls,
                                                           const std::vector<listed_dataset>& datasets) {
  std::vector<zfs_labelled_snapshot> out;
  for (const auto& each : datasets)
    std::ranges::move(TRY(calls.labelled_snapshots(each.part.name, snapshot_property)), std::back_inserter(out));
  std::ranges::stable_sort(out, {}, &zfs_labelled_snapshot::txg);
  return out;
}

tl::unexpected<error> part_is_missing(const std::string& handle, const std::string& root) {
  return fail(fault::backend_failed, "The dataset or snapshot with the handle " + handle + " is missing from " + root);
}

} // namespace

// Of several with one handle the oldest counts: the others are an administrator's copies.
void zfs_store::add_listed(const std::string& handle, const zfs_part& part) {
  if (handle.empty() || !parts_.emplace(handle, part).second) return;
  handles_[part.name] = handle;
  if (part.is_labelled) unchecked_.insert(handle);
}

void zfs_store::add_listed_snapshot(const zfs_labelled_snapshot& snapshot) {
  auto dataset = handles_.find(dataset_of(snapshot.name));
  bool is_in_part = dataset != handles_.end();
  bool is_of_disk = (is_in_part ? dataset->second : dataset_of(snapshot.name)).ends_with(disk_suffix);
  add_listed(handle_of_part(snapshot.name, snapshot.label, is_of_disk),
             {.name = snapshot.name,
              .is_zvol = is_in_part && parts_.at(dataset->second).is_zvol,
              .is_labelled = is_handle(snapshot.label)});
}

outcome<void> zfs_store::load_parts() {
  std::unique_lock naming{naming_};
  auto root = base();
  auto datasets = TRY(list_datasets(calls_, root));
  auto snapshots = TRY(list_snapshots(calls_, datasets));
  std::lock_guard lock{mutex_};
  auto before = std::exchange(parts_, {});
  handles_.clear();
  for (auto& [part, label] : datasets) {
    part.is_labelled = is_handle(label);
    if (part.name.starts_with(root + "/deleted/views/"))
      unused_views_.insert(part.name);
    else
      add_listed(handle_of_part(part.name, label, false), part);
  }
  for (const auto& snapshot : snapshots) add_listed_snapshot(snapshot);
  for (const auto& [handle, part] : before) {
    bool may_be_new = last_component(part.name) == handle; // and in the middle of its creation
    if (may_be_new && !handles_.contains(part.name)) add_listed(handle, part);
  }
  has_new_listing_ = true;
  return {};
}

outcome<zfs_store::zfs_part> zfs_store::find_part(const std::string& handle) const {
  std::lock_guard lock{mutex_};
  auto at = parts_.find(handle);
  if (at == parts_.end()) return part_is_missing(handle, base_);
  auto part = at->second;
  if (auto dataset = handles_.find(dataset_of(part.name)); dataset != handles_.end())
    part.is_zoned = parts_.at(dataset->second).is_zoned;
  return part;
}

outcome<zfs_store::whereabouts> zfs_store::compare_label(const std::string& handle) {
  auto naming = lock_names();
  auto part = find_part(handle);
  if (!part) return whereabouts::gone;
  auto label = TRY(calls_.own_property(part->name, label_property_of(part->name)));
  if (label && handle_of_part(part->name, *label, handle.ends_with(disk_suffix)) == handle)
    return whereabouts::as_known;
  bool was_never_created = !label && last_component(part->name) == handle;
  return was_never_created ? whereabouts::gone : whereabouts::unknown;
}

outcome<bool> zfs_store::locate(const std::string& handle) {
  auto found = TRY(compare_label(handle));
  if (found == whereabouts::unknown) {
    TRY(load_parts());
    found = TRY(compare_label(handle));
  }
  if (found != whereabouts::unknown) return found == whereabouts::as_known;
  return fail(fault::backend_failed, TRY(find_part(handle)).name + " does not have the label " + handle);
}

outcome<void> zfs_store::confirm(const std::string& handle) {
  if (!TRY(locate(handle))) return part_is_missing(handle, base());
  return {};
}

void zfs_store::remember(const std::string& handle, zfs_part part) {
  std::lock_guard lock{mutex_};
  handles_[part.name] = handle;
  parts_[handle] = std::move(part);
}

// A new snapshot may have taken its name already.
void zfs_store::forget(const std::string& handle) {
  std::lock_guard lock{mutex_};
  auto part = parts_.extract(handle);
  if (!part) return;
  if (auto at = handles_.find(part.mapped().name); at != handles_.end() && at->second == handle) handles_.erase(at);
}

void zfs_store::note_new_name(const std::string& from, const std::string& to) {
  std::lock_guard lock{mutex_};
  std::vector<std::string> names{from};
  for (auto at = handles_.lower_bound(from + '@'); at != handles_.end() && at->first.starts_with(from + '@'); ++at)
    names.push_back(at->first);
  for (const auto& name : names) {
    auto known = handles_.extract(name);
    if (!known) continue;
    auto new_name = to + name.substr(from.size());
    handles_[new_name] = known.mapped();
    parts_.at(known.mapped()).name = new_name;
  }
}

void zfs_store::change_part(const std::string& handle, const std::function<void(zfs_part&)>& change) {
  std::lock_guard lock{mutex_};
  if (auto at = parts_.find(handle); at != parts_.end()) change(at->second);
}

std::string zfs_store::handle_named(const std::string& name) const {
  std::lock_guard lock{mutex_};
  auto at = handles_.find(name);
  return at == handles_.end() ? "" : at->second;
}

bool zfs_store::is_zoned(const std::string& dataset) const {
  std::lock_guard lock{mutex_};
  auto at = handles_.find(dataset);
  return at != handles_.end() && parts_.at(at->second).is_zoned;
}

// A container can give any label to the snapshots of its delegated dataset, so these do not count.
outcome<bool> zfs_store::is_stray(const std::string& handle, const handle_test& is_in_catalog) {
  if (is_in_catalog(handle)) return false;
  if (!TRY(locate(handle))) return false;
  return !TRY(find_part(handle)).is_zoned;
}

outcome<void> zfs_store::require_no_strays(const handle_test& is_in_catalog) {
  std::unique_lock lock{mutex_};
  auto handles = unchecked_;
  lock.unlock();
  std::set<std::string> names;
  for (const auto& handle : handles) {
    if (TRY(is_stray(handle, is_in_catalog))) {
      names.insert(TRY(find_part(handle)).name);
      continue;
    }
    std::lock_guard again{mutex_};
    unchecked_.erase(handle);
  }
  if (names.empty()) return {};
  const auto& first = *names.begin();
  auto others = names.size() > 1 ? ". There are " + std::to_string(names.size() - 1) + " more" : "";
  return fail(fault::in_use, first + " has the label of a deleted volume or snapshot" + others +
                                 ". If you do not need its data, run: zfs destroy " + first);
}

} // namespace troupe
