#include "tests/sim/ceph.hpp"

#include "actors/cloud/cloud_records.hpp"
#include "backends/cloud/ceph_admin.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"
#include "tests/sim/client.hpp"
#include "tests/sim/guests.hpp"
#include "tests/sim/setup.hpp"

#include <algorithm>
#include <set>

namespace troupe {
namespace sim {
namespace {

constexpr size_t replicas = 3;

struct simulated_osd {
  host* on;
  int number;
  bool has_been_up = false, is_in = true, has_copy = false;
  std::map<const host*, bool> was_listed_down = {}; // when that host last asked
};
std::map<std::string, simulated_osd> all_osds; // by UUID
std::map<std::string, host*> monitor_map;      // by the options that name their stores
std::set<std::string> known_monitors;
uint32_t min_size = 2;
bool is_full = false;

bool runs(const host& on, const std::string& part_of_command) {
  return std::ranges::any_of(on.processes,
                             [&](auto& one) { return one.second.name.find(part_of_command) != std::string::npos; });
}

bool is_up(const std::string& uuid) {
  auto& osd = all_osds.at(uuid);
  bool is_running = runs(*osd.on, "/osd-" + uuid);
  osd.has_been_up |= is_running;
  return is_running;
}

size_t count_osds(const std::function<bool(const std::string& uuid, const simulated_osd&)>& counts) {
  return std::ranges::count_if(all_osds, [&](auto& one) { return counts(one.first, one.second); });
}

size_t copies_up(const std::vector<int>& without = {}) {
  return count_osds(
      [&](auto& uuid, auto& osd) { return osd.has_copy && is_up(uuid) && !std::ranges::count(without, osd.number); });
}

bool has_placed_copy(const host* on) {
  return count_osds([&](auto& uuid, auto& osd) { return osd.on == on && osd.has_copy && osd.is_in && is_up(uuid); }) >
         0;
}

// One step of a backfill. An OSD that is out keeps its copy until three hosts have theirs.
void move_data() {
  size_t placed = std::ranges::count_if(hosts(), has_placed_copy);
  for (auto& [uuid, osd] : all_osds) {
    if (placed >= replicas && !osd.is_in) osd.has_copy = false;
    if (placed >= replicas || !osd.is_in || !is_up(uuid) || has_placed_copy(osd.on) || copies_up() == 0) continue;
    note("Ceph has copied the data to osd." + std::to_string(osd.number));
    osd.has_copy = true;
    return;
  }
}

// A new monitor joins by itself.
bool has_monitor_quorum() {
  size_t running = std::ranges::count_if(monitor_map, [](auto& one) { return runs(*one.second, one.first); });
  if (!monitor_map.empty() && 2 * running <= monitor_map.size()) return false;
  for (auto* one : hosts())
    for (const auto& [pid, process] : one->processes)
      for (auto word : split(process.name, ' '))
        if (word.starts_with("--mon-data=") && known_monitors.emplace(word).second) monitor_map.emplace(word, one);
  return !monitor_map.empty();
}

outcome<void> ask_monitors(const std::string& command) {
  bool has_quorum = has_monitor_quorum();
  if (!command.empty() && !driver_call("ceph " + command)) return fail(fault::unavailable, "Ceph does not answer");
  wait_for(latency(5ms, 500ms));
  return has_quorum ? outcome<void>{} : fail(fault::unavailable, "Ceph's monitors have no quorum");
}

outcome<void> require_of_ceph(const std::function<bool()>& holds, const char* otherwise) {
  TRY(ask_monitors(""));
  return holds() ? outcome<void>{} : fail(fault::unavailable, otherwise);
}

outcome<void> mark_osd(int number, bool is_in) {
  TRY(ask_monitors((is_in ? "osd in " : "osd out ") + std::to_string(number)));
  for (auto& [uuid, osd] : all_osds)
    if (osd.number == number) osd.is_in = is_in;
  return {};
}

batch first_cloud_records() {
  using namespace cloud;
  cloud_spec spec{.state = cloud_state::ready, .id = make_uuid_v4(), .has_ceph = true, .serial = 3};
  spec.setup.network.type = "fan";
  batch out{{}, {put_record(spec), put_record(cloud_secrets{"a", "b", "c", "d"})}};
  for (auto* one : hosts()) {
    assignment member{.id = one->id, .server = one->name, .service_name = one->name, .ceph_address = "127.0.0.1"};
    member.address = address_of_host(*one);
    member.control = one->id <= 3 ? control_role::founding : control_role::none;
    member.control_serial = member.revision = one->id;
    for (auto& path : disks_of(*one))
      if (member.disks.empty() || one_in(2)) member.disks.push_back({make_uuid_v4(), path, path});
    out.writes.push_back(put_record(member));
  }
  return out;
}

} // namespace

void create_cloud() {
  auto* first = hosts().front()->running;
  start_fiber(first, [first] { require(commit_and_wait(*first->with, first_cloud_records())); });
  auto is_complete = [] {
    return !all_osds.empty() &&
           std::ranges::all_of(hosts(), [](auto* one) { return unfinished_cloud_work(*one).empty(); });
  };
  require(wait_until(is_complete, 1min), "The setup fails: the cloud does not start");
  for (auto& [uuid, osd] : all_osds) osd.has_copy = osd.on->id <= replicas && !has_placed_copy(osd.on);
  start_fiber(nullptr, [] {
    for (;; move_data()) wait_for(random_time(one_in(2) ? 3s : 20s));
  });
}

std::string unfinished_cloud_work(const host& member) {
  auto records = records_of(member);
  std::set<std::string> recorded;
  for (auto& one : cloud::all_assignments(records)) {
    auto status = cloud::status_of(records, one.id);
    if (status.revision != one.revision || !status.problem.empty()) return one.server + " lags: " + status.problem;
    for (auto& disk : one.disks) {
      bool is_settled = disk.state == cloud::disk_state::active || disk.state == cloud::disk_state::draining;
      if (!is_settled || !all_osds.contains(disk.uuid) || !is_up(disk.uuid)) return "the OSD on " + disk.path;
      recorded.insert(disk.uuid);
    }
  }
  if (recorded.size() != all_osds.size()) return "Ceph has an OSD without a record";
  for (auto& path : disks_of(member))
    if (has_osd(path) && !recorded.contains(read_whole_file(path).value())) return path + " is not erased";
  return {};
}

void fill_ceph() { is_full = true; }

void inject_monitor_map() { monitor_map.clear(); }

bool has_data() {
  return count_osds([](auto&, auto& osd) { return osd.has_copy; }) > 0;
}

void lose_copy(const std::string& osd_uuid, std::optional<bool> by_force) {
  auto osd = all_osds.find(osd_uuid);
  if (osd == all_osds.end() || !osd->second.has_been_up) return; // an interrupted creation
  auto name = "osd." + std::to_string(osd->second.number);
  require(by_force.has_value(), "Lost data: nobody asked to erase " + name);
  bool had_copy = std::exchange(osd->second.has_copy, false);
  auto left = count_osds([](auto&, auto& other) { return other.has_copy; });
  require(!had_copy || (*by_force && left > 0), "Lost data: " + name + " is erased while Ceph needs its copy");
}

} // namespace sim

// ---- backends/cloud/ceph_admin.cpp

namespace cloud {

using sim::all_osds;
using sim::ask_monitors;

outcome<std::map<std::string, osd_facts>> ceph_admin::osds() {
  TRY(ask_monitors(""));
  std::map<std::string, osd_facts> out;
  for (auto& [uuid, osd] : all_osds) {
    out[uuid] = {osd.number, sim::is_up(uuid), osd.has_been_up, osd.is_in};
    osd.was_listed_down[&sim::current_host()] = !out[uuid].is_up;
  }
  return out;
}

// Ceph reuses the lowest free number.
outcome<int> ceph_admin::register_osd(const std::string& uuid) {
  TRY(ask_monitors("osd new " + uuid));
  sim::is_full = false;
  int number = 0;
  while (sim::count_osds([&](auto&, auto& osd) { return osd.number == number; }) > 0) ++number;
  return all_osds.try_emplace(uuid, sim::simulated_osd{&sim::current_host(), number}).first->second.number;
}

outcome<std::map<int, osd_space>> ceph_admin::space() {
  std::map<int, osd_space> out;
  for (auto& [uuid, osd] : TRY(osds())) out[osd.number] = {1, osd.is_up && osd.is_in ? 1000U : 0};
  return out;
}

outcome<void> ceph_admin::drain_osd(int number) { return sim::mark_osd(number, false); }
outcome<void> ceph_admin::refill_osd(int number) { return sim::mark_osd(number, true); }

outcome<void> ceph_admin::purge_osd(int number) {
  TRY(ask_monitors("osd purge " + std::to_string(number)));
  auto osd = std::ranges::find(all_osds, number, [](auto& one) { return one.second.number; });
  if (osd == all_osds.end()) return {};
  // A host that was removed by force can boot between the check and the purge.
  bool may_run = osd->second.was_listed_down[&sim::current_host()];
  sim::require(!sim::is_up(osd->first) || (may_run && sim::copies_up({number}) > 0),
               "Lost data: an OSD is purged while it runs");
  all_osds.erase(osd);
  return {};
}

outcome<void> ceph_admin::check_may_stop(const std::vector<int>& osds) {
  return sim::require_of_ceph([&] { return sim::copies_up(osds) >= sim::min_size; },
                              "Ceph cannot do without these OSDs");
}

outcome<void> ceph_admin::check_may_destroy(const std::vector<int>& osds) {
  auto is_needed = [&](auto&, auto& osd) {
    return std::ranges::count(osds, osd.number) && (osd.is_in || osd.has_copy);
  };
  return sim::require_of_ceph([&] { return sim::count_osds(is_needed) == 0; }, "Ceph still needs the data");
}

outcome<void> ceph_admin::check_all_active(size_t copies) {
  return sim::require_of_ceph([&] { return sim::copies_up() >= std::max<size_t>(copies, sim::min_size); },
                              "The data is not available");
}

outcome<void> ceph_admin::check_recovered() {
  auto is_recovered = [] {
    return sim::copies_up() >= sim::replicas || sim::count_osds([](auto& uuid, auto& osd) {
                                                  return osd.is_in && sim::is_up(uuid) && !sim::has_placed_copy(osd.on);
                                                }) == 0;
  };
  return sim::require_of_ceph(is_recovered, "Ceph still needs the data").and_then([&] { return check_all_active(); });
}

outcome<void> ceph_admin::remove_control(const std::string& name) {
  TRY(ask_monitors("mon rm " + name));
  std::erase_if(sim::monitor_map, [&](auto& one) { return name.starts_with(one.second->name); });
  return {};
}

outcome<uint64_t> ceph_admin::stored_in(const std::string&) { return 1; }

outcome<void> ceph_admin::set_min_size(const std::string&, uint32_t copies) {
  return ask_monitors("osd pool set").map([&] { sim::min_size = copies; });
}

outcome<void> ceph_admin::set_device_class(const std::string&, const std::string&, const std::string&) {
  return ask_monitors("osd pool set");
}
outcome<config_map> ceph_admin::device_classes() { return config_map{}; }
outcome<void> ceph_admin::mark_down(const std::vector<int>&) { return ask_monitors("osd down"); }
outcome<int> ceph_admin::oldest_monitor() { return 0; }
outcome<void> ceph_admin::check_all_data_available() { return check_all_active(); }
outcome<void> ceph_admin::check_may_stop(const std::string&) { return ask_monitors(""); }
outcome<void> ceph_admin::check_in_quorum(const std::string&) { return ask_monitors(""); }
outcome<void> ceph_admin::set_noout(const std::string&, bool) { return ask_monitors("osd set"); }
outcome<bool> ceph_admin::has_noout() { return false; }
outcome<void> ceph_admin::remove_host(const std::string& name) { return ask_monitors("osd crush rm " + name); }
outcome<void> ceph_admin::place_host(const std::string&, const std::string&) { return ask_monitors("osd crush move"); }
outcome<void> ceph_admin::set_layout(const std::string&, uint32_t, uint32_t) { return ask_monitors("osd pool set"); }
outcome<void> ceph_admin::finish_upgrade() { return ask_monitors("osd require-osd-release"); }
outcome<std::vector<osd_pool_facts>> ceph_admin::pools() {
  return std::vector<osd_pool_facts>{{"lxd_remote", 0, sim::replicas, sim::min_size}};
}
outcome<names> ceph_admin::rbd_images(const std::string&) { return names{}; }
outcome<ceph_health> ceph_admin::health() {
  return ask_monitors("").map([] {
    if (sim::is_full) return ceph_health{"HEALTH_ERR", {{"OSD_FULL", "1 full osd(s)", true}}};
    return ceph_health{"HEALTH_OK", {}};
  });
}

outcome<std::string> ceph_admin::keyring_of(const std::string& user, const names&) {
  return ask_monitors("auth get-or-create").map([&] { return user; });
}

} // namespace cloud
} // namespace troupe
