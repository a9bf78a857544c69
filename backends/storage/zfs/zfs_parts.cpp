#include "backends/storage/managed/host_scans.hpp"
#include "backends/storage/zfs/zfs_store.hpp"
#include "backends/storage/zfs/zvol_device.hpp"
#include "messages/try.hpp"
#include "runtime/base/size.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

#include <sys/stat.h>

namespace troupe {
namespace {

constexpr int volmode_dev = 2, canmount_noauto = 2;
constexpr size_t zfs_name_max = 255, snapshot_name_max = 80;
constexpr std::chrono::seconds device_time{60};

bool is_snapshot_name(std::string_view name) { return name.find('@') != name.npos; }
std::string dataset_of(std::string_view name) { return std::string{name.substr(0, name.find('@'))}; }
std::string last_component(std::string_view name) { return std::string{name.substr(name.find_last_of("/@") + 1)}; }
std::string key_of_handle(std::string_view handle) { return std::string{handle.substr(0, handle.find('.'))}; }

uint64_t volume_block_size(const config_map& options) {
  return std::min<uint64_t>(parse_size(get(options, "zfs.blocksize")).value_or(16 << 10), 128 << 10);
}

uint64_t rounded_up(uint64_t bytes, uint64_t step) { return (bytes + step - 1) / step * step; }

// A refquota would not limit the datasets that a container creates.
bool counts_snapshots(const config_map& options) {
  return !is_true(get(options, "zfs.use_refquota")) || is_true(get(options, "zfs.delegate"));
}

// The native properties that the size and the options of a part stand for. 0 is none.
std::map<std::string, uint64_t> limits_of(const part_request& part) {
  bool leaves_out_snapshots = !counts_snapshots(part.options);
  auto reserved = is_true(get(part.options, "zfs.reserve_space")) ? part.bytes : 0;
  std::map<std::string, uint64_t> out{{"reservation", leaves_out_snapshots ? 0 : reserved},
                                      {"refreservation", leaves_out_snapshots ? reserved : 0}};
  if (part.is_block) return out;
  out.insert({{"quota", leaves_out_snapshots ? 0 : part.bytes}, {"refquota", leaves_out_snapshots ? part.bytes : 0}});
  if (auto size = parse_size(get(part.options, "zfs.blocksize"))) out.emplace("recordsize", *size);
  return out;
}

// Each property costs a transaction, so those that change nothing are left out.
nlohmann::json first_properties(const part_request& part) {
  auto limits = limits_of(part);
  std::erase_if(limits, [](auto& each) { return each.second == 0; });
  return limits;
}

/// The name, type, volmode, zoned and label of each dataset that may be a part, oldest first, and then of their
/// snapshots.
outcome<std::vector<std::vector<std::string>>> list_parts(zfs_calls& calls, const std::string& root) {
  auto fields = std::string{"name,type,volmode,zoned,"} + dataset_property;
  auto listed = TRY(calls.run(
      {"zfs", "list", "-H", "-p", "-d", "3", "-t", "filesystem,volume", "-s", "createtxg", "-o", fields, root}));
  std::vector<std::vector<std::string>> out, snapshots;
  for (auto line : split_nonempty(listed, '\n')) {
    auto row = split(line, '\t');
    if (row.size() != 5 || !row[0].starts_with(root + '/')) continue;
    auto own = row[0].substr(root.size() + 1);
    if (std::ranges::count(own, '/') != (own.starts_with("deleted/") ? 2 : 1)) continue;
    out.emplace_back(row.begin(), row.end());
    for (auto all = TRY(calls.labelled_snapshots(out.back()[0], snapshot_property)); auto& [name, label] : all)
      snapshots.push_back({name, "snapshot", "", "", label});
  }
  std::ranges::move(snapshots, std::back_inserter(out));
  return out;
}

} // namespace

bool is_handle(std::string_view name) {
  if (name.ends_with(disk_suffix)) name.remove_suffix(disk_suffix.size());
  return name.size() == 36 && name[8] == '-' && name.find_first_not_of("0123456789abcdef-") == name.npos;
}

bool is_zfs_component(std::string_view name) {
  auto is_allowed = [](unsigned char c) {
    return std::isalnum(c) != 0 || c == '_' || c == '-' || c == '.' || c == ':';
  };
  return !name.empty() && name != "." && name != ".." && std::ranges::all_of(name, is_allowed);
}

outcome<void> zfs_store::load_parts() {
  std::unique_lock naming{naming_};
  auto root = base();
  auto rows = TRY(list_parts(calls_, root));
  std::lock_guard lock{mutex_};
  auto before = std::exchange(parts_, {});
  handles_.clear();
  for (auto& row : rows) {
    const auto &name = row[0], &label = row[4];
    if (name.starts_with(root + "/deleted/views/") && !is_snapshot_name(name)) {
      unused_views_.insert(name);
      continue;
    }
    bool is_labelled = is_handle(label) && !is_handle(last_component(name));
    auto handle = is_labelled ? label : last_component(name);
    zfs_part part{name, row[1] == "volume", is_labelled, row[2] == "dev", row[3] == "on"};
    if (auto dataset = handles_.find(dataset_of(name)); dataset != handles_.end()) {
      part.is_zvol = parts_[dataset->second].is_zvol;
      if (part.is_labelled && dataset->second.ends_with(disk_suffix))
        handle = key_of_handle(handle) + std::string{disk_suffix};
    }
    // A later one with the same handle is an administrator's copy.
    if (is_handle(handle) && parts_.emplace(handle, std::move(part)).second) handles_[name] = handle;
  }
  for (auto& [handle, part] : before) // these may be in the middle of their creation
    if (!parts_.contains(handle) && handles_.emplace(part.name, handle).second) parts_[handle] = part;
  return {};
}

outcome<zfs_store::zfs_part> zfs_store::find_part(const std::string& handle) const {
  std::lock_guard lock{mutex_};
  if (auto at = parts_.find(handle); at != parts_.end()) {
    auto part = at->second;
    if (auto dataset = handles_.find(dataset_of(part.name)); dataset != handles_.end())
      part.is_zoned = parts_.at(dataset->second).is_zoned;
    return part;
  }
  return fail(fault::backend_failed, "The dataset or snapshot with the handle " + handle + " is missing from " + base_);
}

void zfs_store::remember(const std::string& handle, zfs_part part) {
  std::lock_guard lock{mutex_};
  handles_[part.name] = handle;
  parts_[handle] = std::move(part);
}

void zfs_store::change_part(const std::string& handle, const std::function<void(zfs_part&)>& change) {
  std::lock_guard lock{mutex_};
  if (auto at = parts_.find(handle); at != parts_.end()) change(at->second);
}

bool zfs_store::is_taken(const std::string& name) const {
  std::lock_guard lock{mutex_};
  return handles_.contains(name);
}

bool zfs_store::is_zoned(const std::string& dataset) const {
  std::lock_guard lock{mutex_};
  auto at = handles_.find(dataset);
  return at != handles_.end() && parts_.at(at->second).is_zoned;
}

std::string zfs_store::name_by_handle(const std::string& kind, const std::string& handle) const {
  return base() + '/' + kind + '/' + handle;
}

// Empty if ZFS would refuse it, or it would leave no space for the names of snapshots.
std::string zfs_store::lxd_name(const part_name& name, bool is_disk) const {
  auto suffix = name.is_iso ? ".iso" : is_disk && name.kind != "custom" ? ".block" : "";
  auto out = base() + '/' + name.kind + '/' + name.name + suffix;
  return is_zfs_component(name.name) && out.size() + 1 + snapshot_name_max <= zfs_name_max ? out : "";
}

// A part is remembered before it is created: a call that fails or times out may create it all the same.
outcome<void> zfs_store::create_part(const part_request& wanted) {
  TRY(check_delegation(wanted));
  auto part = wanted;
  auto block_size = volume_block_size(part.options);
  if (part.is_block) part.bytes = rounded_up(part.bytes, block_size);
  auto properties = first_properties(part);
  if (part.is_block)
    properties.update({{"volsize", part.bytes}, {"volblocksize", block_size}, {"volmode", volmode_dev}});
  if (!part.is_block) properties["canmount"] = canmount_noauto;
  auto name = name_by_handle(part.name.kind, part.handle);
  remember(part.handle, {.name = name, .is_zvol = part.is_block, .has_device = part.is_block});
  return calls_.change({{"call", "create"}, {"name", name}, {"volume", part.is_block}, {"properties", properties}},
                       "Cannot create " + name);
}

outcome<void> zfs_store::clone_part(const part_request& wanted) {
  TRY(check_delegation(wanted));
  auto naming = lock_names();
  auto part = wanted;
  auto origin = TRY(find_part(part.source));
  auto& source = origin.name;
  if (part.is_block && is_true(get(part.options, "zfs.reserve_space")))
    part.bytes = TRY(calls_.number(source, "volsize"));
  auto name = name_by_handle(part.name.kind, part.handle);
  remember(part.handle, {.name = name, .is_zvol = part.is_block, .is_zoned = origin.is_zoned});
  if (origin.is_zoned) {
    TRY(replicate(source, name));
    naming.unlock();
    return resize(part);
  }
  return calls_.change({{"call", "clone"}, {"name", name}, {"other", source}, {"properties", first_properties(part)}},
                       "Cannot clone " + source);
}

outcome<void> zfs_store::snapshot_parts(std::span<const part_request> parts) {
  auto naming = lock_names();
  if (auto first = TRY(find_part(parts[0].source)); first.is_zoned) return snapshot_tree(parts[0].handle, first);
  auto take = [&](const std::string& title) -> outcome<void> {
    std::map<std::string, zfs_part> taken;
    auto names = nlohmann::json::object();
    for (auto& part : parts) {
      auto source = TRY(find_part(part.source));
      auto name = source.name + '@' + (title.empty() ? part.handle : title);
      names[name] = true;
      taken[part.handle] = {name, source.is_zvol, true};
      if (title.empty()) remember(part.handle, taken[part.handle]);
    }
    TRY(calls_.change(
        {{"call", "snapshot"}, {"names", names}, {"properties", {{snapshot_property, key_of_handle(parts[0].handle)}}}},
        "Cannot take the snapshot " + names.begin().key()));
    for (auto& [handle, part] : taken) remember(handle, part);
    return {};
  };
  auto title = "snapshot-" + parts[0].name.snapshot;
  bool has_title = is_zfs_component(parts[0].name.snapshot) && title.size() <= snapshot_name_max;
  auto taken = take(has_title ? title : "");
  return !taken && has_title && taken.error().code == fault::already_exists ? take("") : taken;
}

// The snapshot of a zvol has no device, and a file system on it may have to replay its journal.
outcome<attached_part> zfs_store::attach_view(const std::string& snapshot) {
  auto view = base() + "/deleted/views/" + make_uuid_v4();
  auto cloned = calls_.change(
      {{"call", "clone"}, {"name", view}, {"other", snapshot}, {"properties", {{"volmode", volmode_dev}}}},
      "Cannot clone " + snapshot);
  auto device = cloned ? open_zvol(view, device_time) : std::nullopt;
  if (device) device->view = view;
  if (device) return std::move(*device);
  std::lock_guard lock{mutex_};
  unused_views_.insert(view);
  return cloned ? fail(fault::timed_out, "The device of " + view + " did not appear") : tl::unexpected{cloned.error()};
}

outcome<attached_part> zfs_store::attach(const std::string& handle) {
  auto naming = std::make_shared<std::shared_lock<std::shared_mutex>>(naming_);
  auto part = TRY(find_part(handle));
  if (!part.is_zvol) return attached_part{.handle = handle, .source = part.name, .name_lock = std::move(naming)};
  if (is_snapshot_name(part.name)) return attach_view(part.name);
  if (!part.has_device) TRY(calls_.run({"zfs", "set", "volmode=dev", part.name}));
  change_part(handle, [](zfs_part& now) { now.has_device = true; });
  auto device = open_zvol(part.name, device_time);
  if (!device) return fail(fault::timed_out, "The device of " + part.name + " did not appear");
  device->handle = handle;
  return std::move(*device);
}

// At rest a zvol has no device, so that the host cannot scan it when it boots.
void zfs_store::detach(attached_part attached) {
  if (!attached.device) return;
  attached.device.reset();
  if (!attached.view.empty()) {
    std::unique_lock lock{mutex_};
    unused_views_.insert(attached.view);
    lock.unlock();
    return tidy();
  }
  auto naming = lock_names();
  auto part = find_part(attached.handle);
  if (!part || is_zvol_in_use(attached.source)) return;
  change_part(attached.handle, [](zfs_part& now) { now.has_device = false; });
  if (calls_.run({"zfs", "set", "volmode=none", part->name})) await_no_zvol(attached.source);
}

void zfs_store::tidy() {
  std::unique_lock lock{mutex_};
  auto views = std::exchange(unused_views_, {});
  lock.unlock();
  std::erase_if(views, [&](auto& view) {
    auto gone = destroy_view(view);
    return gone || gone.error().code != fault::in_use;
  });
  lock.lock();
  unused_views_.merge(views);
}

outcome<uint64_t> zfs_store::size_of(const std::string& handle) {
  auto naming = lock_names();
  return calls_.number(TRY(find_part(handle)).name, "volsize");
}

outcome<void> zfs_store::resize(const part_request& wanted) {
  TRY(check_delegation(wanted));
  auto naming = lock_names();
  auto part = wanted;
  auto name = TRY(find_part(part.handle)).name;
  if (part.is_block) part.bytes = rounded_up(part.bytes, TRY(calls_.number(name, "volblocksize")));
  auto limits = limits_of(part);
  if (part.is_block) limits["volsize"] = part.bytes;
  auto now =
      TRY(calls_.properties(name, "quota refquota reservation refreservation recordsize volsize used referenced"));
  bool with_snapshots = counts_snapshots(part.options);
  auto held = parse_number<uint64_t>(now[with_snapshots ? "used" : "referenced"]).value_or(0);
  if (!part.is_block && part.bytes > 0 && held > part.bytes)
    return fail(fault::invalid, "The volume holds more than " + size_text(part.bytes) +
                                    (with_snapshots ? ", with its snapshots; see zfs.use_refquota" : ""));
  std::vector<std::string> words{"zfs", "set"};
  for (auto& [property, value] : limits)
    if (now.contains(property) && now[property] != std::to_string(value))
      words.push_back(property + '=' + (value == 0 ? "none" : std::to_string(value)));
  if (words.size() == 2) return {};
  words.push_back(name);
  return calls_.run(std::move(words)).map([](auto&&) {});
}

outcome<uint64_t> zfs_store::usage(const std::string& handle, usage_of what) {
  std::shared_lock naming{naming_, std::defer_lock};
  if (what == usage_of::contents) naming.lock();
  return calls_.number(TRY(find_part(handle)).name, what == usage_of::contents ? "referenced" : "used");
}

outcome<bool> zfs_store::set_name(const std::string& handle, const std::string& name) {
  auto part = TRY(find_part(handle));
  if (part.name == name || (part.is_zoned && is_snapshot_name(name))) return true;
  if (is_taken(name)) return false;
  if (!part.is_labelled && last_component(name) != handle) {
    zfs_property label{part.name, is_snapshot_name(name) ? snapshot_property : dataset_property, handle};
    TRY(calls_.set_user_properties(part.name, {&label, 1}));
    change_part(handle, [](zfs_part& now) { now.is_labelled = true; });
  }
  std::unique_lock naming{naming_};
  auto renamed =
      calls_.change({{"call", "rename"}, {"name", part.name}, {"other", name}}, "Cannot rename " + part.name);
  if (!renamed && renamed.error().code == fault::already_exists) return false; // an administrator's has the name
  TRY(renamed);
  std::lock_guard lock{mutex_};
  std::vector<std::string> moved{handle};
  for (auto at = handles_.lower_bound(part.name + '@'); at != handles_.end() && at->first.starts_with(part.name + '@');
       ++at)
    moved.push_back(at->second);
  for (auto& each : moved) {
    handles_.erase(parts_[each].name);
    handles_[parts_[each].name.replace(0, part.name.size(), name)] = each;
  }
  return true;
}

// A snapshot is named only in the dataset of the volume that it is of: a copy shares it under whatever name it has.
outcome<bool> zfs_store::rename(const std::string& handle, const part_name& name) {
  if (calls_.take_timeout()) TRY(load_parts());
  auto now = TRY(find_part(handle)).name;
  auto dataset = lxd_name(name, handle.ends_with(disk_suffix));
  if (!is_snapshot_name(now)) return set_name(handle, dataset.empty() ? name_by_handle(name.kind, handle) : dataset);
  if (dataset != dataset_of(now)) return dataset.empty();
  auto title = name.snapshot.empty() ? "readonly" : "snapshot-" + name.snapshot;
  return set_name(handle,
                  dataset + '@' + (is_zfs_component(title) && title.size() <= snapshot_name_max ? title : handle));
}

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

outcome<bool> zfs_store::promote(const std::string& clone, const std::string& origin) {
  std::unique_lock naming{naming_};
  // A quota, a snapshot in use or two of one name prevent it, and then all stays as it is.
  if (!calls_.change({{"call", "promote"}, {"name", clone}}, "Cannot promote " + clone)) return false;
  auto snapshots = TRY(calls_.snapshots(clone));
  std::lock_guard lock{mutex_};
  for (auto& each : snapshots)
    if (auto was = handles_.extract(origin + '@' + last_component(each.name))) {
      parts_[was.mapped()].name = each.name;
      handles_[each.name] = was.mapped();
    }
  return true;
}

// True: it has lost snapshots to a clone. The clone that has taken its name, as after a restore, or else its only one
// gets them, which leaves the layout that LXD has. An image keeps its own.
outcome<bool> zfs_store::keep_for_snapshots(const std::string& handle,
                                            const std::vector<zfs_snapshot_facts>& snapshots) {
  auto part = TRY(find_part(handle));
  auto deleted = base() + "/deleted/";
  std::vector<std::string> clones;
  for (auto& each : snapshots)
    std::ranges::copy_if(each.clones, std::back_inserter(clones), [&](auto& clone) {
      return !clone.starts_with(deleted) && is_taken(clone) && !is_zoned(clone);
    });
  if (std::ranges::count(clones, part.was_named) > 0) clones = {part.was_named};
  if (clones.size() == 1 && !part.name.starts_with(deleted + "images/") && TRY(promote(clones[0], part.name)))
    return true;
  auto is_own = [&](auto& snapshot) { return is_taken(part.name + '@' + last_component(snapshot.name)); };
  if (!std::ranges::all_of(snapshots, is_own)) return outlast_foreign_snapshots(handle);
  if (part.is_rolled_back) return false;
  auto newest = part.name + '@' + last_component(snapshots.back().name);
  TRY(calls_.change({{"call", "rollback"}, {"name", part.name}, {"other", newest}},
                    "Cannot free the space of " + part.name));
  change_part(handle, [](zfs_part& now) { now.is_rolled_back = true; });
  return false;
}

// Only the thread that empties the trash changes names, so this needs no lock for them.
outcome<bool> zfs_store::remove(const std::string& handle, const handle_test& is_in_catalog) {
  if (calls_.take_timeout()) TRY(load_parts());
  auto found = find_part(handle);
  if (!found) return true;
  auto hide = [&]() -> outcome<std::string> {
    auto own = found->name.substr(base().size() + 1);
    if (own.starts_with("deleted/")) return found->name;
    auto name = name_by_handle("deleted/" + own.substr(0, own.find('/')), handle);
    TRY(set_name(handle, name));
    change_part(handle, [&](zfs_part& now) { now.was_named = found->name; });
    return found->name = name;
  };
  if (is_snapshot_name(found->name)) {
    if (!TRY(remove_snapshot(handle, *found))) return false;
  } else if (found->is_zoned) {
    if (TRY(calls_.exists(found->name))) {
      auto name = TRY(hide());
      if (!TRY(destroy_tree(name, is_in_catalog))) return false;
    }
  } else {
    for (auto snapshots = TRY(calls_.snapshots(found->name)); !snapshots.empty();) {
      auto name = TRY(hide());
      if (!TRY(keep_for_snapshots(handle, snapshots))) return false;
      snapshots = TRY(calls_.snapshots(name));
    }
    auto gone = calls_.change({{"call", "destroy"}, {"name", found->name}}, "Cannot destroy " + found->name);
    if (!gone && TRY(calls_.exists(found->name))) {
      if (gone.error().code != fault::in_use) return tl::unexpected{gone.error()};
      auto name = TRY(hide());
      auto device = found->is_zvol ? open_zvol(name, {}) : std::nullopt;
      struct stat facts {};
      if (device && fstat(device->device.get(), &facts) == 0) device.reset();
      return fail(fault::in_use, "The deleted volume " + name + " is held by " + holder_of(facts.st_rdev, name));
    }
  }
  std::lock_guard lock{mutex_};
  handles_.erase(parts_[handle].name);
  parts_.erase(handle);
  return true;
}

} // namespace troupe
