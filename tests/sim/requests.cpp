#include "tests/sim/requests.hpp"

#include "actors/records/location.hpp"
#include "actors/records/records.hpp"
#include "messages/far_time.hpp"
#include "messages/time.hpp"
#include "tests/sim/ceph.hpp"
#include "tests/sim/guests.hpp"
#include "tests/sim/restic.hpp"
#include "tests/sim/setup.hpp"

#include <algorithm>

namespace troupe::sim {
namespace {

std::string any_name() { return any_of<std::string>({"a", "b", "c", "d", "e"}); }
std::string any_pool() { return one_in(2) ? local_pool : shared_pool; }
std::string any_target() { return "?target=" + any_of(hosts())->name; }

/// The key of a record, without the project.
std::string existing(const request_record& of, table where, bool may_be_kept = true) {
  auto keys = keys_of(records_of(*of.entry), where);
  std::erase_if(keys, [](auto& key) { return key.contains(private_prefix); });
  if (!may_be_kept) std::erase_if(keys, [](auto& key) { return key.find(kept_prefix) != key.npos; });
  if (keys.empty()) return "none/none";
  auto key = any_of(keys);
  return key.substr(key.find('/') + 1);
}

// ---- instances

std::string any_instance(const request_record& of) { return "/1.0/instances/" + existing(of, table::instances); }
std::string any_disposable(const request_record& of) {
  return "/1.0/instances/" + existing(of, table::instances, false);
}

void create_instance(request_record& one) {
  one.stays_with_member = one_in(2);
  one.request = {"POST", "/1.0/instances" + (one.stays_with_member ? any_target() : ""),
                 empty_instance(any_name(), any_pool())};
}

void copy_instance(request_record& one) {
  json source{{"type", "copy"}, {"source", existing(one, table::instances)}};
  one.request = {"POST", "/1.0/instances" + any_target(), {{"name", any_name()}, {"source", source}}};
}

void start_instance(request_record& one) { one.request = {"PUT", any_instance(one) + "/state", {{"action", "start"}}}; }
void stop_instance(request_record& one) {
  one.request = {"PUT", any_disposable(one) + "/state", {{"action", "stop"}, {"timeout", 30}, {"force", one_in(2)}}};
}
void restart_instance(request_record& one) {
  json body{
      {"action", "restart"}, {"timeout", one_in(2) ? 0 : 30}, {"force", one_in(3)}, {"kill_on_timeout", one_in(2)}};
  one.request = {"PUT", any_disposable(one) + "/state", body};
}
void limit_instance(request_record& one) {
  one.request = {"PATCH", any_disposable(one), {{"config", {{"limits.processes", one.user()}}}}};
}
// It sends no request. The guest often exits while an operation of its instance is under way.
void crash_guest(request_record& one) {
  wait_for(latency(10ms, 500ms));
  std::vector<pid_t> guests;
  for (const auto& [pid, process] : one.entry->processes)
    if (is_guest(process) && !process.name.starts_with(kept_prefix) && !process.name.starts_with(private_prefix))
      guests.push_back(pid);
  if (!guests.empty()) one.entry->end_process(any_of(guests));
}
// Its daemon may be down.
void reboot_any_guest(request_record&) {
  wait_for(latency(10ms, 500ms));
  auto& on = *any_of(hosts());
  std::vector<std::string> keys;
  for (const auto& [pid, process] : on.processes)
    if (is_guest(process) && !is_frozen(pid)) keys.push_back(process.name);
  if (!keys.empty()) reboot_guest(on, any_of(keys));
}
void freeze_instance(request_record& one) {
  one.request = {"PUT", any_disposable(one) + "/state", {{"action", "freeze"}}};
}
void rename_instance(request_record& one) { one.request = {"POST", any_disposable(one), {{"name", any_name()}}}; }
void remove_instance(request_record& one) { one.request = {"DELETE", any_disposable(one)}; }
void take_snapshot(request_record& one) {
  one.request = {"POST", any_instance(one) + "/snapshots", {{"name", 's' + one.user()}}};
}
void move_instance(request_record& one) {
  one.request = {"POST", any_instance(one) + any_target(), {{"migration", true}}};
}

// ---- instances that nobody stops

void start_new_instance(request_record& one) {
  const auto name = std::string{private_prefix} + one.user();
  if (!call_to_end(*one.entry,
                   {"POST", "/1.0/instances?target=" + one.entry->name, lasting_instance(name, any_pool())}))
    return;
  one.must_run = name;
  one.request = {"PUT", "/1.0/instances/" + name + "/state", {{"action", "start"}}};
}

// A creation starts its instance outside of the instance's queue, so another start can meet that.
void launch_and_start(request_record& one) {
  const auto name = std::string{private_prefix} + one.user();
  auto instance = empty_instance(name, any_pool());
  instance["start"] = true;
  one.must_run = name;
  one.request = {"POST", "/1.0/instances?target=" + one.entry->name, instance};
  start_fiber(nullptr, [&at = *one.entry, name] {
    const auto exists = [&] { return serves(at) && records_of(at).get(table::instances, "default/" + name); };
    for (const auto until = now() + 1s; now() < until && !exists();) wait_for(random_time(1ms));
    call(at, {"PUT", "/1.0/instances/" + name + "/state", {{"action", "start"}}});
  });
}

// ---- changes that race with a deletion by the server

// The deletion follows the stop, and the change may be queued between the two.
void keep_ephemeral_instance(request_record& one) {
  const auto name = std::string{ephemeral_prefix} + one.user(), url = "/1.0/instances/" + name;
  auto instance = empty_instance(name, any_pool());
  instance.update({{"ephemeral", true}, {"start", true}});
  if (!call_to_end(*one.entry, {"POST", "/1.0/instances", instance})) return;
  call(*one.entry, {"PUT", url + "/state", {{"action", "stop"}, {"timeout", 30}}});
  one.request = {"PATCH", url, {{"ephemeral", false}}};
}

// Another snapshot is being taken at the expiry, so the change and the deletion may both wait.
void extend_snapshot(request_record& one) {
  const auto snapshots = "/1.0/instances/" + std::string{kept_prefix} + any_pool() + "/snapshots";
  const auto expiry = std::chrono::ceil<std::chrono::seconds>(now() + 1s);
  const auto time_text = [](std::chrono::seconds time) { return to_rfc3339(time_of_seconds(time.count())); };
  const json expiring{{"name", 'x' + one.user()}, {"expires_at", time_text(expiry + wall_clock_start)}};
  if (!call_to_end(*one.entry, {"POST", snapshots, expiring})) return;
  wait_for(std::max(expiry - now() - random_time(50ms), duration{}));
  call(*one.entry,
       {"POST", snapshots, {{"name", 'y' + one.user()}, {"expires_at", time_text(expiry + wall_clock_start + 2s)}}});
  one.request = {"PUT", snapshots + "/x" + one.user(), {{"expires_at", time_text(wall_clock_start + 240h)}}};
}

// ---- volumes and profiles

std::string volumes_of(const std::string& pool) { return "/1.0/storage-pools/" + pool + "/volumes/custom"; }

/// Its pool and name.
std::pair<std::string, std::string> any_volume(const request_record& of) {
  auto key = existing(of, table::custom_volumes);
  return {key.substr(0, key.find('/')), key.substr(key.find('/') + 1)};
}

void add_volume(request_record& one) {
  one.stays_with_member = true;
  one.request = {"POST", volumes_of(any_pool()) + any_target(), {{"name", any_name()}}};
}

void copy_volume(request_record& one) {
  auto [pool, name] = any_volume(one);
  json source{{"type", "copy"}, {"pool", pool}, {"name", name}};
  one.request = {"POST", volumes_of(any_pool()) + any_target(), {{"name", any_name()}, {"source", source}}};
}

void relocate_volume(request_record& one) {
  auto [pool, name] = any_volume(one);
  json body{{"name", name}, {"migration", true}, {"source", {{"location", one.entry->name}}}};
  one.request = {"POST", volumes_of(pool) + '/' + name + any_target(), body};
}

void remove_volume(request_record& one) {
  auto [pool, name] = any_volume(one);
  one.request = {"DELETE", volumes_of(pool) + '/' + name};
}

void add_profile(request_record& one) {
  one.stays_with_member = true;
  one.request = {"POST", "/1.0/profiles", {{"name", 'p' + one.user()}}};
}

// Two documents share some names with each other, and with the other requests.
void apply_document(request_record& one) {
  json document{{"name", any_of<std::string>({"first", "second"})}};
  for (std::string name : {"a", "x", "y"}) {
    if (one_in(2)) document["profiles"].push_back({{"name", 'p' + name}, {"description", one.user()}});
    if (one_in(3)) document["storage_volumes"].push_back({{"name", name}, {"pool", local_pool}});
    if (one_in(2)) continue;
    auto& instance = document["instances"].emplace_back(empty_instance(name, name == "x" ? shared_pool : local_pool));
    instance["state"] = one_in(2) ? "running" : "stopped";
  }
  one.request = {"POST", "/1.0/apply", {{"document", document}, {"prune", !one_in(3)}}};
}

// ---- backups

void run_backup(request_record& one) {
  one.stays_with_member = true;
  one.request = {"POST", "/1.0/backup-jobs/job/state" + any_target(), {{"action", "run"}}};
}

void restore_backup(request_record& one) {
  if (auto ids = stored_backup_ids(); !ids.empty())
    one.request = {"POST", "/1.0/backup-jobs/job/backups/" + any_of(ids) + "/restore", {{"name", any_name()}}};
}

// ---- members and disks

rest_call member_state_request(const std::string& member, const char* action) {
  return {"POST", "/1.0/cluster/members/" + member + "/state", {{"action", action}}};
}

// One member at a time is evacuated, so that the others have work.
void evacuate_or_restore(request_record& one) {
  auto members = all_members(records_of(*one.entry));
  if (members.empty()) return; // it has just joined
  auto out = std::ranges::find_if(members, [](auto& each) { return each.state != member_state::ACTIVE; });
  one.request = out == members.end() ? member_state_request(any_of(members).name, "evacuate")
                                     : member_state_request(out->name, "restore");
}

void rebalance(request_record& one) { one.request = {"POST", "/1.0/cluster/rebalance", json::object()}; }

void add_member(request_record& one) {
  auto& newcomer = *hosts().back();
  if (member_named(records_of(*one.entry), newcomer.name) || one_in(2)) return; // so that some joins come late
  one.request = join_request(*one.entry, newcomer).value_or(rest_call{});
  one.entry = &newcomer;
}

// The last host leaves: by force if it is offline, and otherwise after its evacuation.
void remove_member(request_record& one) {
  auto member = member_named(records_of(*one.entry), hosts().back()->name);
  if (!member) return;
  if (!member->online) one.verb = "force-member-out";
  if (chosen_scenario().has_cloud) {
    allow_erasure(*hosts().back(), {}, !member->online);
    one.request = {"POST", "/1.0/cloud", {{"action", "remove"}, {"member", member->name}, {"force", !member->online}}};
  } else if (member->online && member->state == member_state::ACTIVE) {
    one.verb = "evacuate-or-restore";
    one.request = member_state_request(member->name, "evacuate");
  } else {
    one.request = {"DELETE", "/1.0/cluster/members/" + member->name + (member->online ? "" : "?force=1")};
  }
}

void change_disks(request_record& one) {
  auto& member = *any_of(hosts());
  auto path = any_of(disks_of(member));
  bool adds = !has_osd(path) || one_in(4);
  one.verb = adds ? "add-disk" : "remove-disk";
  if (!adds) allow_erasure(member, path, false);
  json disks = json::array({{{"path", path}}});
  one.request = {"POST", "/1.0/cloud", {{"action", one.verb + 's'}, {"member", member.name}, {"disks", disks}}};
}

} // namespace

std::vector<action> possible_actions() {
  auto& has = chosen_scenario();
  std::vector<action> out{
      {"create", 4, create_instance, "instance-created"},
      {"start", 4, start_instance, "instance-started"},
      {"stop", 3, stop_instance},
      {"restart", 2, restart_instance, "instance-restarted"},
      {"limit", 2, limit_instance},
      {"crash-guest", 2, crash_guest},
      {"reboot-guest", 3, reboot_any_guest},
      {"start-new", 2, start_new_instance, "instance-started"},
      {"launch", 1, launch_and_start},
      {"keep-ephemeral", 1, keep_ephemeral_instance},
      {"extend-snapshot", 1, extend_snapshot},
      {"freeze", 1, freeze_instance, "instance-paused"},
      {"delete", 2, remove_instance, "instance-deleted"},
      {"rename", 3, rename_instance, "instance-renamed"},
      {"snapshot", 1, take_snapshot, "instance-snapshot-created"},
      {"copy", 2, copy_instance},
      {"move", 5, move_instance},
      {"evacuate-or-restore", 2, evacuate_or_restore},
      {"rebalance", 1, rebalance},
      {"create-volume", 1, add_volume, "storage-volume-created"},
      {"copy-volume", 1, copy_volume},
      {"move-volume", 1, relocate_volume},
      {"delete-volume", 1, remove_volume, "storage-volume-deleted"},
      {"create-profile", 1, add_profile, "profile-created"},
      {"apply", 3, apply_document},
  };
  if (has.has_backups) out.insert(out.end(), {{"backup", 4, run_backup}, {"restore-backup", 2, restore_backup}});
  if (has.has_cloud) out.push_back({"disks", 5, change_disks});
  if (has.fourth == scenario::fourth_host::joins) out.push_back({"join", 3, add_member});
  if (has.fourth == scenario::fourth_host::leaves) out.push_back({"remove-member", 3, remove_member});
  return out;
}

} // namespace troupe::sim
