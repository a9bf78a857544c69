#include "backends/storage/lvm/volume_group.hpp"

#include "backends/storage/lvm/lvm_program.hpp"
#include "backends/storage/pool_disks.hpp"
#include "backends/storage/root_disk.hpp"
#include "messages/config_key.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <functional>

namespace troupe {
namespace {

uint64_t number_at(const config_map& row, std::string_view field) {
  return parse_number<uint64_t>(get(row, field)).value_or(0);
}

bool is_on_zvol(const found_group& group) { return group.disks.front().starts_with("/dev/zd"); }

// Drops the groups that do not match, unless none does.
template <class Test>
bool keep_if_any(std::vector<found_group>& groups, Test matches) {
  if (std::ranges::none_of(groups, matches)) return false;
  std::erase_if(groups, std::not_fn(matches));
  return true;
}

} // namespace

std::string tag_of_pool(const config_map& config) {
  return std::string{pool_tag} + std::string{get(config, "volatile.fs_uuid")};
}

std::string logical_volume::tag(std::string_view prefix) const {
  auto at = std::ranges::find_if(tags, [&](auto& each) { return each.starts_with(prefix); });
  return at == tags.end() ? "" : at->substr(prefix.size());
}

outcome<std::string> volume_group::device_of(const std::string& source) {
  if (source != loop_file_of(place_)) return source;
  auto loop = TRY(attach_loop(source));
  std::lock_guard lock{mutex_};
  loop_ = std::move(loop);
  return loop_.path;
}

// An administrator may have moved the group from its loop file to a disk.
outcome<std::vector<found_group>> volume_group::groups_of_loop_pool(const config_map& config) {
  auto file = loop_file_of(place_);
  auto loop = access(file.c_str(), F_OK) == 0 ? TRY(device_of(file)) : "";
  auto groups = TRY(groups_named(std::string{get(config, "lvm.vg_name")}, {loop}));
  if (keep_if_any(groups, [&](auto& each) { return std::ranges::count(each.disks, loop) > 0; })) return groups;
  if (!loop.empty() && !TRY(name_on(file)).empty()) return std::vector<found_group>{};
  std::erase_if(groups, is_on_zvol);
  return groups_with_tagged_volume(std::move(groups), tag_of_pool(config));
}

// Another server's disk or a guest may have a group of the same name.
outcome<std::vector<found_group>> volume_group::groups_of_disk_pool(const config_map& config) {
  auto groups = TRY(groups_named(std::string{get(config, "lvm.vg_name")}, disks()));
  keep_if_any(groups, [known = uuid()](auto& each) { return each.uuid == known; });
  if (groups.size() > 1) std::erase_if(groups, is_on_zvol);
  if (groups.size() <= 1) return groups;
  auto tagged = TRY(groups_with_tagged_volume(groups, tag_of_pool(config)));
  return tagged.empty() ? groups : tagged;
}

outcome<void> volume_group::use(const found_group& group) {
  TRY(require_unambiguous_disks(group));
  std::lock_guard lock{mutex_};
  uuid_ = group.uuid;
  disks_ = group.disks;
  is_degraded_ = group.is_degraded;
  return {};
}

outcome<void> volume_group::refresh_disks() {
  auto groups = TRY(groups_named(name(), disks()));
  auto own = std::ranges::find(groups, uuid(), &found_group::uuid);
  if (own == groups.end()) return fail(fault::wrong_state, "The volume group " + name() + " is missing");
  return use(*own);
}

outcome<bool> volume_group::find(const config_map& config) {
  const bool is_loop = get(config, "source") == loop_file_of(place_);
  auto groups = TRY(is_loop ? groups_of_loop_pool(config) : groups_of_disk_pool(config));
  if (groups.size() > 1)
    return fail(fault::wrong_state, "The host has several volume groups named " + groups.front().name +
                                        "; see pvs -o +vg_uuid, and rename one with vgrename UUID NAME");
  std::unique_lock lock{mutex_};
  name_ = get(config, "lvm.vg_name");
  lock.unlock();
  if (groups.empty()) return false;
  return use(groups.front()).map([] { return true; });
}

outcome<std::string> volume_group::name_on(const std::string& source) {
  auto device = TRY(device_of(source));
  auto rows = TRY(lvm_rows(run_lvm(lvm_report("pvs", "vg_name", ""), {device}), "pv"));
  return rows.empty() ? "" : rows.front()["vg_name"];
}

// The group's own metadata area limits the number of volumes, and cannot grow later.
outcome<void> volume_group::create(const config_map& config, const std::string& tag) {
  bool is_loop = get(config, "source") == loop_file_of(place_);
  if (is_loop) TRY(create_loop_file(place_, config));
  auto device = TRY(device_of(std::string{get(config, is_loop ? "source" : "volatile.initial_source")}));
  if (!is_loop && is_true(get(config, "source.wipe"))) TRY(wipe_disk(device));
  auto bytes = TRY(open_path(device, O_RDONLY).and_then(disk_size));
  auto metadata_mib = std::clamp<uint64_t>(bytes >> 27, 2, 128);
  auto lock = TRY(lock_for_change(place_));
  std::string group{get(config, "lvm.vg_name")};
  std::vector<std::string> words{"vgcreate", "--addtag", tag, "--metadatasize", std::to_string(metadata_mib) + "m",
                                 group,      device};
  if (!is_old_lvm()) words.insert(words.end(), {"--setautoactivation", "n"});
  TRY(run_lvm(std::move(words), {device}, lock.get()));
  auto created = TRY(lvm_rows(run_lvm(lvm_report("vgs", "vg_uuid", group), {device}), "vg"));
  if (created.size() != 1) return fail(fault::backend_failed, "LVM did not create the volume group " + group);
  std::lock_guard guard{mutex_};
  name_ = group;
  uuid_ = created.front()["vg_uuid"];
  disks_ = {device};
  return {};
}

// LVM appends new metadata, then points its header to it, and flushes neither. If the new text falls into a hole of the
// file, a power cut can keep only the header, and the group is then unreadable.
outcome<void> volume_group::allocate_metadata_area() {
  std::unique_lock guard{mutex_};
  const auto device = loop_.path;
  guard.unlock();
  if (std::ranges::count(disks(), device) == 0) return {};
  auto rows = TRY(lvm_rows(run(lvm_report("pvs", "pe_start", device)), "pv"));
  if (rows.size() != 1) return fail(fault::backend_failed, "LVM does not list the physical volume " + device);
  std::lock_guard without_commands{metadata_mutex_};
  return fill_holes_of_loop_file(place_, device, number_at(rows.front(), "pe_start"));
}

void volume_group::release() {
  std::lock_guard lock{mutex_};
  loop_ = {};
}

std::string volume_group::name() const {
  std::lock_guard lock{mutex_};
  return name_;
}

std::string volume_group::uuid() const {
  std::lock_guard lock{mutex_};
  return uuid_;
}

std::vector<std::string> volume_group::disks() const {
  std::lock_guard lock{mutex_};
  return disks_;
}

std::optional<mapped_device> volume_group::mapped(const std::string& volume) const {
  return find_mapped(mapper_name(name(), volume));
}

// An administrator may have added a disk to the group, which LVM then reports as missing.
outcome<std::string> volume_group::run(std::vector<std::string> words) {
  auto locked = lock_for_change(place_); // a pool that is only looked at has no directory
  auto lock = locked ? std::move(*locked) : unique_fd{};
  std::shared_lock beside_other_commands{metadata_mutex_};
  if (is_degraded_) TRY(refresh_disks()); // the disk may be back
  auto before = disks();
  auto printed = run_lvm(words, before, lock.get(), is_degraded_);
  if (printed || printed.error().code != fault::backend_failed || before.empty()) return printed;
  if (!refresh_disks() || disks() == before) return printed;
  return run_lvm(std::move(words), disks(), lock.get(), is_degraded_);
}

// LVM evaluates the selection under its lock of the group, so no vgextend comes in between. It exits with 0 if nothing
// is selected; only its notices tell. False: the group is complete, and has nothing that `selection` matches.
outcome<bool> volume_group::change_if_complete(std::vector<std::string> words, const std::string& selection) {
  words.insert(words.begin() + 1, {"--select", "vg_uuid=\"" + uuid() + "\" && vg_missing_pv_count=0" +
                                                   (selection.empty() ? "" : " && " + selection)});
  for (std::vector<std::string> seen; seen != disks();) {
    seen = disks();
    auto notices = TRY(run(words));
    if (notices.find(" successfully removed") != notices.npos || notices.find(" changed") != notices.npos) return true;
    TRY(refresh_disks());
  }
  if (number_at(TRY(group_row()), "vg_missing_pv_count") == 0) return false;
  return fail(fault::backend_failed, missing_disk_text());
}

std::string volume_group::missing_disk_text() const {
  return "A disk of the volume group " + name() +
         " is missing, so no volume can be created, resized or freed; see pvs. "
         "Replace it (vgextend, lvconvert --repair, vgreduce --removemissing), or if it is back, use vgextend "
         "--restoremissing";
}

outcome<void> volume_group::change(std::vector<std::string> words) {
  if (!may_write_partial_group(words)) return run(std::move(words)).map([](auto&&) {});
  if (TRY(change_if_complete(words))) return {};
  return fail(fault::backend_failed, "LVM has changed nothing: " + joined(words, " "));
}

// The tag is looked for again if LVM reports no removal.
outcome<void> volume_group::remove_tagged(const std::string& tag) {
  if (TRY(change_if_complete({"lvremove", "--force", "--yes"}, "lv_tags={\"" + tag + "\"}"))) return {};
  for (auto all = TRY(volumes()); auto& each : all)
    if (std::ranges::count(each.tags, tag) > 0)
      return fail(fault::backend_failed, "LVM did not remove " + path_of(each.name));
  return {};
}

outcome<std::vector<logical_volume>> volume_group::volumes() {
  auto rows =
      TRY(lvm_rows(run(lvm_report("lvs", "lv_name,lv_size,lv_layout,origin,pool_lv,lv_tags,lv_attr", name())), "lv"));
  std::vector<logical_volume> out;
  out.reserve(rows.size());
  for (auto& row : rows) {
    auto& flags = row["lv_attr"];
    bool is_thick_snapshot = flags.starts_with('s') || flags.starts_with('S');
    out.push_back({row["lv_name"], number_at(row, "lv_size"), flags.starts_with('t') ? "thin-pool" : row["lv_layout"],
                   is_thick_snapshot ? row["origin"] : "", row["pool_lv"], words_of(row["lv_tags"]),
                   flags.size() > 7 && flags[7] == 'z'});
  }
  return out;
}

outcome<config_map> volume_group::group_row() {
  auto* fields = "vg_size,vg_free,vg_extent_size,vg_tags,vg_missing_pv_count";
  auto rows = TRY(lvm_rows(run(lvm_report("vgs", fields, name())), "vg"));
  if (rows.empty()) return fail(fault::wrong_state, "The volume group " + name() + " is missing");
  return rows.front();
}

outcome<volume_group_facts> volume_group::facts() {
  auto row = TRY(group_row());
  if (number_at(row, "vg_missing_pv_count") > 0) row = TRY(refresh_disks().and_then([&] { return group_row(); }));
  return volume_group_facts{number_at(row, "vg_size"), number_at(row, "vg_free"), number_at(row, "vg_extent_size"),
                            words_of(row["vg_tags"])};
}

outcome<mapped_device> volume_group::activate(const std::string& volume) {
  if (auto active = mapped(volume)) return *active;
  TRY(change({"lvchange", "--yes", "--activate", "y", "--ignoreactivationskip", path_of(volume)}));
  if (auto active = mapped(volume)) return *active;
  return fail(fault::backend_failed, "LVM did not activate " + path_of(volume) + "; see volume_list in lvm.conf");
}

} // namespace troupe
