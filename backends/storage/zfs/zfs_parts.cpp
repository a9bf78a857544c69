#include "backends/storage/zfs/zfs_store.hpp"
#include "backends/storage/zfs/zvol_device.hpp"
#include "messages/try.hpp"
#include "runtime/base/size.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

#include <algorithm>

namespace troupe {
namespace {

constexpr int volmode_dev = 2, canmount_noauto = 2;
constexpr size_t zfs_name_max = 255, snapshot_name_max = 80;
constexpr std::chrono::seconds device_time{60};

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

} // namespace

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
  TRY(confirm(wanted.source));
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
  for (const auto& part : parts) TRY(confirm(part.source));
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
  TRY(confirm(handle));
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
  TRY(confirm(wanted.handle));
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
  TRY(confirm(handle));
  if (TRY(find_part(handle)).name != part.name) return false; // an administrator has moved it
  if (!part.is_labelled && last_component(name) != handle) {
    zfs_property label{part.name, label_property_of(name), handle};
    TRY(calls_.set_user_properties(part.name, {&label, 1}));
    change_part(handle, [](zfs_part& now) { now.is_labelled = true; });
  }
  std::unique_lock naming{naming_};
  auto renamed =
      calls_.change({{"call", "rename"}, {"name", part.name}, {"other", name}}, "Cannot rename " + part.name);
  if (!renamed && renamed.error().code == fault::already_exists) return false; // an administrator's has the name
  TRY(renamed);
  note_new_name(part.name, name);
  return true;
}

// A snapshot is named only in the dataset of the volume that it is of: a copy shares it under whatever name it has.
// No dataset gets a user's name that looks like a handle. One that has such a name from LXD keeps it.
outcome<bool> zfs_store::rename(const std::string& handle, const part_name& name) {
  if (calls_.take_timeout()) TRY(load_parts());
  if (!has(handle)) return true; // the pool reports the loss
  auto now = TRY(find_part(handle)).name;
  auto dataset = lxd_name(name, handle.ends_with(disk_suffix));
  if (is_handle(last_component(dataset)) && dataset != dataset_of(now)) dataset.clear();
  if (!is_snapshot_name(now)) return set_name(handle, dataset.empty() ? name_by_handle(name.kind, handle) : dataset);
  if (dataset != dataset_of(now)) return dataset.empty();
  auto title = name.snapshot.empty() ? "readonly" : "snapshot-" + name.snapshot;
  return set_name(handle,
                  dataset + '@' + (is_zfs_component(title) && title.size() <= snapshot_name_max ? title : handle));
}

} // namespace troupe
