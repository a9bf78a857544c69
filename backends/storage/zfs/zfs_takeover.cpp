#include "backends/storage/managed/host_scans.hpp"
#include "backends/storage/pool_disks.hpp"
#include "backends/storage/zfs/zfs_store.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

constexpr const char* volume_datasets[] = {"/containers", "/virtual-machines", "/images", "/custom", "/deleted"};

// What LXD keeps because something is a clone of it, or has left behind in a transfer. `own`: below the pool's dataset.
bool is_lxd_leftover(std::string_view own) {
  auto at = own.find('@');
  auto depth = std::ranges::count(own, '/');
  if (own.starts_with("deleted/")) return depth == 2 && !own.starts_with("deleted/views/");
  if (depth != 1 || at == own.npos) return false;
  // LXD's names end in a UUID. An administrator's snapshot may have the same prefix.
  for (std::string_view prefix : {"@copy-", "@deleted-", "@migration-", "@migration-send-", "@backup-"})
    if (own.substr(at).starts_with(prefix) && is_handle(own.substr(at + prefix.size()))) return true;
  return false;
}

} // namespace

std::string zfs_store::foreign_name(const foreign_part& part) const {
  auto dataset = lxd_name(part.name, part.handle.ends_with(disk_suffix));
  if (!part.is_snapshot) return dataset;
  return dataset + (part.name.snapshot.empty() ? "@readonly" : "@snapshot-" + part.name.snapshot);
}

outcome<void> zfs_store::adopt(const config_map& config, const std::string& catalog,
                               std::span<const foreign_part> parts) {
  std::string root{get(config, "zfs.pool_name")}, uuid{get(config, "volatile.fs_uuid")};
  if (!TRY(import(config))) return fail(fault::not_found, "The zpool " + zpool_of(root) + " is missing");
  std::unique_lock lock{mutex_};
  base_ = root;
  lock.unlock();
  auto there = TRY(owners_below(root, 1));
  std::vector<zfs_property> labels;
  if (get(config, "source") == loop_file_of(place_) || get(config, "volatile.initial_source").starts_with('/'))
    labels.push_back({root, pool_property, uuid});
  for (auto* own : volume_datasets)
    if (there.contains(root + own)) labels.push_back({root + own, pool_property, uuid});
  for (auto& part : parts)
    labels.push_back({foreign_name(part), part.is_snapshot ? snapshot_property : dataset_property, part.handle});
  TRY(calls_.set_user_properties(root, labels));
  return create_own_datasets(config).and_then([&] { return open(config, catalog); });
}

outcome<bool> zfs_store::has_name(const foreign_part& part) {
  return TRY(find_part(part.handle)).name == foreign_name(part);
}

// LXD destroys a snapshot @deleted-… with its last clone.
outcome<void> zfs_store::give_back(const config_map& config) {
  std::string root{get(config, "zfs.pool_name")};
  if (!TRY(import(config))) return fail(fault::not_found, "The zpool " + zpool_of(root) + " is missing");
  auto there = TRY(owners_below(root, 2));
  for (auto* own : {"/deleted/views", catalog_dataset})
    if (there.contains(root + own) && (own != std::string_view{catalog_dataset} || there[root + own] != "-"))
      TRY(calls_.run({"zfs", "destroy", "-r", root + own}));
  std::vector<zfs_property> labels{{root, pool_property, ""}};
  for (auto* own : volume_datasets) {
    if (!there.contains(root + own)) continue;
    labels.push_back({root + own, pool_property, ""});
    auto listed = TRY(calls_.run({"zfs", "list", "-H", "-r", "-t", "all", "-o", "name", root + own}));
    for (auto line : split_nonempty(listed, '\n')) {
      std::string name{line};
      auto at = name.find('@');
      if (at != name.npos && is_handle(name.substr(at + 1)))
        TRY(calls_.change({{"call", "rename"}, {"name", line}, {"other", name.insert(at + 1, "deleted-")}},
                          "Cannot rename " + std::string{line}));
      labels.push_back({name, at == name.npos ? dataset_property : snapshot_property, ""});
    }
  }
  TRY(calls_.set_user_properties(root, labels));
  remove_udev_rule(std::string{get(config, "volatile.fs_uuid")});
  unlink(guid_file().c_str());
  if (get(config, "source") != loop_file_of(place_)) return {};
  return calls_.run({"zpool", "export", root}).map([](auto&&) {}); // its file is about to move
}

outcome<std::vector<std::string>> zfs_store::claim_leftovers() {
  auto root = base();
  auto listed = TRY(calls_.run({"zfs", "list", "-H", "-d", "4", "-t", "all", "-o", "name", root}));
  for (auto& name : {root + "/buckets", root + "/deleted/buckets"}) // they would keep the zpool from being destroyed
    if (auto has = [&](char next) { return listed.find('\n' + name + next) != listed.npos; };
        has('\n') && !has('/') && !has('@'))
      TRY(calls_.change({{"call", "destroy"}, {"name", name}}, "Cannot destroy " + name));
  std::vector<std::string> names, out;
  std::vector<zfs_property> labels;
  for (auto line : split_nonempty(listed, '\n')) {
    if (line == root || !is_lxd_leftover(line.substr(root.size() + 1))) continue;
    auto& name = names.emplace_back(line);
    if (!is_taken(name))
      labels.push_back({name, name.find('@') == name.npos ? dataset_property : snapshot_property, make_uuid_v4()});
  }
  TRY(calls_.set_user_properties(root, labels));
  TRY(load_parts());
  std::lock_guard lock{mutex_};
  for (auto& name : names)
    if (auto at = handles_.find(name); at != handles_.end()) out.push_back(at->second);
  return out;
}

} // namespace troupe
