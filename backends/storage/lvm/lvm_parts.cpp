#include "backends/storage/lvm/lvm_driver.hpp"
#include "backends/storage/lvm/lvm_store.hpp"
#include "backends/storage/managed/host_scans.hpp"
#include "backends/storage/root_disk.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/size.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

#include <linux/fs.h>
#include <sys/ioctl.h>

namespace troupe {
namespace {

constexpr const char* clearing_tag = "troupe.clearing";

std::string lvm_name_by_handle(std::string handle) {
  std::erase(handle, '-');
  return "troupe_" + handle;
}

} // namespace

std::string lvm_bytes(uint64_t bytes) { return std::to_string((bytes + 511) / 512 * 512) + 'b'; }

std::string lvm_name_of(std::string_view group, const part_name& name, bool is_disk) {
  constexpr std::string_view reserved[] = {"_cdata", "_cmeta",  "_corig", "_cpool",   "_cvol",   "_imeta",
                                           "_iorig", "_mimage", "_mlog",  "_pmspare", "_rimage", "_rmeta",
                                           "_tdata", "_tmeta",  "_vdata", "_vorigin", "_wcorig"};
  constexpr size_t mapper_name_max = 120; // the device mapper's limit, less the suffixes of LVM's layers
  // LXD doubles the dashes in both names and puts a single one between them, as the device mapper does.
  auto own = name.snapshot.empty() ? mapper_name("", name.name).substr(1) : mapper_name(name.name, name.snapshot);
  auto out = name.kind + '_' + own + (name.is_iso ? ".iso" : is_disk ? ".block" : "");
  bool is_valid = !name.name.empty() && is_well_formed(lvm_name, out) &&
                  mapper_name(group, out).size() <= mapper_name_max &&
                  std::ranges::none_of(reserved, [&](auto word) { return out.find(word) != out.npos; });
  return is_valid ? out : "";
}

std::vector<std::string> stripe_options(const config_map& config, const std::string& prefix) {
  auto count = get(config, prefix + "lvm.stripes");
  if (count.empty()) return {};
  std::vector<std::string> out{"--stripes", std::string{count}};
  if (auto size = parse_size(get(config, prefix + "lvm.stripes.size")))
    out.insert(out.end(), {"--stripesize", lvm_bytes(*size)});
  return out;
}

outcome<void> lvm_store::load_parts() {
  std::unique_lock naming{naming_};
  auto volumes = TRY(group_.volumes());
  std::map<std::string, const logical_volume*> by_name;
  for (auto& each : volumes) by_name[each.name] = &each;
  for (auto& each : volumes)
    if (std::ranges::count(each.tags, clearing_tag) > 0)
      static_cast<void>(group_.change({"lvremove", "--force", "--yes", group_.path_of(each.name)}));
  std::lock_guard lock{mutex_};
  parts_.clear();
  names_.clear();
  for (auto& each : volumes) {
    names_.insert(each.name);
    auto origin = by_name.contains(each.origin) ? by_name[each.origin]->tag(part_tag) : "";
    if (auto handle = each.tag(part_tag); !handle.empty())
      parts_[handle] = {each.name, each.bytes, origin, std::ranges::count(each.tags, snapshot_tag) > 0};
  }
  return {};
}

outcome<lvm_store::lvm_part> lvm_store::find_part(const std::string& handle) const {
  std::lock_guard lock{mutex_};
  if (auto at = parts_.find(handle); at != parts_.end()) return at->second;
  return fail(fault::backend_failed,
              "The logical volume with the tag " + std::string{part_tag} + handle + " is missing");
}

std::vector<lvm_store::lvm_part> lvm_store::snapshots_of(const std::string& handle) const {
  std::lock_guard lock{mutex_};
  std::vector<lvm_part> out;
  if (!thin_pool_.empty()) return out;
  for (auto& [its_handle, part] : parts_)
    if (part.origin == handle) out.push_back(part);
  return out;
}

std::string lvm_store::claim_name(const std::string& handle, const part_name& name) {
  auto wanted = lvm_name_of(group_.name(), name, handle.ends_with(disk_suffix));
  std::lock_guard lock{mutex_};
  return !wanted.empty() && names_.insert(wanted).second ? wanted : lvm_name_by_handle(handle);
}

// Activation is skipped unless it is asked for, so that the host activates no guest's disk when it boots.
outcome<void> lvm_store::add_part(const part_request& part, lvm_part made, std::vector<std::string> words) {
  TRY(require_space());
  made.name = claim_name(part.handle, part.name);
  words.insert(words.begin(),
               {"lvcreate", "--name", made.name, "--yes", "--addtag", std::string{part_tag} + part.handle});
  if (made.is_snapshot) words.insert(words.end(), {"--addtag", snapshot_tag});
  if (made.origin.empty()) words.insert(words.end(), {"--setactivationskip", "y"});
  if (!made.is_snapshot || !made.origin.empty()) words.emplace_back("--ignoreactivationskip");
  auto created = group_.change(words);
  if (!created && created.error().message.find("already exists") != std::string::npos) { // an administrator's volume
    words[2] = made.name = lvm_name_by_handle(part.handle);
    created = group_.change(words);
  }
  // A command that failed or timed out may have created the volume. `remove` finds out.
  if (auto active = group_.mapped(made.name); created && active && made.bytes == 0)
    made.bytes = TRY(open_path(active->node(), O_RDONLY).and_then(disk_size));
  std::lock_guard lock{mutex_};
  parts_[part.handle] = made;
  return created;
}

outcome<void> lvm_store::clear(const std::string& volume) {
  auto device = TRY(open_path(TRY(group_.activate(volume)).node(), O_RDWR));
  uint64_t range[] = {0, TRY(disk_size(device))};
  if (ioctl(device.get(), BLKZEROOUT, range) == 0 && fsync(device.get()) == 0) return {};
  return fail_errno(errno, "Cannot clear the logical volume " + volume);
}

outcome<void> lvm_store::create_part(const part_request& part) {
  std::shared_lock naming{naming_};
  if (auto pool = thin_pool(); !pool.empty())
    return add_part(part, {},
                    {"--thin", "--virtualsize", lvm_bytes(part.bytes), "--wipesignatures", "n", group_.path_of(pool)});
  auto words = stripe_options(part.options, "");
  words.insert(words.end(), {"--size", lvm_bytes(part.bytes), "--zero", "n", "--wipesignatures", "n", group_.name()});
  TRY(add_part(part, {}, std::move(words)));
  // Its extents hold the data of deleted volumes, which a guest must not see.
  return part.handle.ends_with(disk_suffix) ? clear(TRY(find_part(part.handle)).name) : outcome<void>{};
}

outcome<void> lvm_store::clone_part(const part_request& part) {
  std::shared_lock naming{naming_};
  auto source = TRY(find_part(part.source));
  return add_part(part, {.bytes = source.bytes}, {"--snapshot", group_.path_of(source.name)});
}

outcome<void> lvm_store::snapshot_parts(std::span<const part_request> parts) {
  std::shared_lock naming{naming_};
  for (auto& part : parts) {
    auto source = TRY(find_part(part.source));
    TRY(thin_pool().empty() ? add_thick_snapshot(part)
                            : add_part(part, {.bytes = source.bytes, .is_snapshot = true},
                                       {"--snapshot", group_.path_of(source.name)}));
  }
  return {};
}

outcome<attached_part> lvm_store::attach(const std::string& handle) {
  std::shared_lock naming{naming_};
  auto part = TRY(find_part(handle));
  if (!part.origin.empty()) TRY(group_.activate(TRY(find_part(part.origin)).name));
  auto node = TRY(group_.activate(part.name)).node();
  auto device = TRY(open_path(node, O_RDONLY));
  return attached_part{handle, node, std::move(device)};
}

// Volumes stay active, so that a start runs no program. Thin snapshots are too many for that.
void lvm_store::detach(attached_part part) {
  part.device.reset();
  std::shared_lock naming{naming_};
  if (auto found = find_part(part.handle); found && found->is_snapshot && found->origin.empty())
    static_cast<void>(group_.change({"lvchange", "--activate", "n", group_.path_of(found->name)}));
}

outcome<uint64_t> lvm_store::size_of(const std::string& handle) { return TRY(find_part(handle)).bytes; }

// The new extents are cleared before the disk has them, so that a crash cannot leave their old data in it.
// The exclusive lock keeps other volumes from taking them in between.
outcome<void> lvm_store::extend_thick_disk(const part_request& wanted) {
  auto name = lvm_name_by_handle(make_uuid_v4());
  auto stripes = stripe_options(wanted.options, "");
  std::shared_lock shared{naming_};
  std::vector<std::string> words{
      "lvcreate",         "--name",     name,     "--yes",
      "--addtag",         clearing_tag, "--zero", "n",
      "--wipesignatures", "n",          "--size", lvm_bytes(wanted.bytes - TRY(find_part(wanted.handle)).bytes),
      group_.name()};
  words.insert(words.end(), stripes.begin(), stripes.end());
  TRY(group_.change(std::move(words)));
  auto extents = clear(name).and_then([&] {
    return group_.run({"lvs", "--noheadings", "--segments", "-o", "seg_pe_ranges", group_.path_of(name)});
  });
  shared.unlock();
  std::unique_lock naming{naming_};
  TRY(group_.change({"lvremove", "--force", "--yes", group_.path_of(name)}));
  auto ranges = TRY(std::move(extents));
  std::ranges::replace(ranges, '\n', ' ');
  words = {"lvextend", "--size", lvm_bytes(wanted.bytes), group_.path_of(TRY(find_part(wanted.handle)).name)};
  for (auto range : split_nonempty(ranges, ' ')) words.emplace_back(range);
  if (words.size() == 4) return fail(fault::backend_failed, "LVM did not list the extents of " + name);
  return group_.change(std::move(words));
}

outcome<void> lvm_store::resize(const part_request& wanted) {
  std::shared_lock naming{naming_};
  auto part = TRY(find_part(wanted.handle));
  bool has_snapshots = !snapshots_of(wanted.handle).empty();
  if (wanted.bytes <= part.bytes) return {};
  if (has_snapshots) TRY(check_snapshots_can_grow(wanted.handle, wanted.bytes));
  auto path = group_.path_of(part.name);
  if (has_snapshots && !group_.change({"lvchange", "--yes", "--activate", "n", path}))
    return fail(fault::wrong_state, "LVM cannot enlarge a thick volume with snapshots while it is in use; stop its "
                                    "instances, or delete the snapshots");
  if (thin_pool().empty() && wanted.handle.ends_with(disk_suffix)) {
    naming.unlock();
    TRY(extend_thick_disk(wanted));
    naming.lock();
  } else {
    TRY(group_.change({"lvextend", "--size", lvm_bytes(wanted.bytes), path}));
  }
  auto enlarged = has_snapshots ? enlarge_snapshots(wanted.handle) : outcome<void>{};
  auto active = TRY(group_.activate(TRY(find_part(wanted.handle)).name));
  auto bytes = TRY(open_path(active.node(), O_RDONLY).and_then(disk_size));
  std::lock_guard lock{mutex_};
  parts_[wanted.handle].bytes = bytes;
  return enlarged;
}

outcome<uint64_t> lvm_store::usage(const std::string& handle, usage_of what) {
  auto part = TRY(find_part(handle));
  if (thin_pool().empty() && part.origin.empty()) return part.bytes;
  if (what == usage_of::contents && !part.origin.empty()) return part.bytes;
  auto active = group_.mapped(part.name);
  if (!active && what == usage_of::contents) {
    std::shared_lock naming{naming_};
    active = TRY(group_.activate(TRY(find_part(handle)).name));
  }
  // The status of both a thin volume and a thick snapshot starts with the sectors that it has.
  auto sectors =
      active ? parse_number<uint64_t>(active->status.substr(0, active->status.find_first_of(" /"))) : std::nullopt;
  if (!sectors) return fail(fault::unsupported, "The usage of the logical volume " + part.name + " is not known");
  return *sectors * 512;
}

outcome<bool> lvm_store::set_name(const std::string& handle, const std::string& name) {
  auto was = TRY(find_part(handle)).name;
  if (was == name) return true;
  if (std::lock_guard lock{mutex_}; !names_.insert(name).second) return false;
  std::unique_lock naming{naming_};
  auto renamed = group_.change({"lvrename", group_.name(), was, name});
  bool is_foreign = !renamed && renamed.error().message.find("already exists") != std::string::npos;
  std::lock_guard lock{mutex_};
  if (is_foreign) return false;
  names_.erase(renamed ? was : name);
  if (renamed) parts_[handle].name = name;
  return renamed.map([] { return true; });
}

outcome<bool> lvm_store::rename(const std::string& handle, const part_name& name) {
  auto wanted = lvm_name_of(group_.name(), name, handle.ends_with(disk_suffix));
  return set_name(handle, wanted.empty() ? lvm_name_by_handle(handle) : wanted);
}

// The tag selects it: after a failed creation, its name may be that of another's volume.
outcome<bool> lvm_store::remove(const std::string& handle, const handle_test&) {
  auto part = find_part(handle);
  if (!part) return true;
  auto active = group_.mapped(part->name);
  bool has_snapshots = !snapshots_of(handle).empty();
  if (!has_snapshots && thin_pool().empty() && part->origin.empty()) // lvremove would take an administrator's along
    has_snapshots = std::ranges::count(TRY(group_.volumes()), part->name, &logical_volume::origin) > 0;
  if (has_snapshots || (active && active->open_count > 0)) {
    TRY(set_name(handle, lvm_name_by_handle(handle)));
    if (has_snapshots) return false;
    if (active = group_.mapped(lvm_name_by_handle(handle)); active && active->open_count > 0)
      return fail(fault::in_use, "The deleted volume " + part->name + " is held by " + holder_of(active->number));
  }
  TRY(group_.remove_tagged(std::string{part_tag} + handle));
  std::lock_guard lock{mutex_};
  names_.erase(parts_[handle].name);
  parts_.erase(handle);
  return true;
}

} // namespace troupe
