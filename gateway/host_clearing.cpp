#include "gateway/host_clearing.hpp"

#include "actors/cloud/member_share.hpp"
#include "actors/devices/hardware.hpp"
#include "actors/instances/host/instance_fence.hpp"
#include "actors/networks/host_services.hpp"
#include "actors/networks/networks.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/network_records.hpp"
#include "actors/storage/pools.hpp"
#include "backends/instance/lxc/cgroup_tree.hpp"
#include "backends/instance/lxc/leftovers.hpp"
#include "backends/storage/managed/managed_driver.hpp"
#include "backends/storage/mounts.hpp"
#include "messages/try.hpp"
#include "net/ovn/vswitch_rows.hpp"
#include "runtime/loop.hpp"
#include "runtime/process.hpp"

#include <algorithm>
#include <chrono>
#include <csignal>
#include <filesystem>

namespace troupe {
namespace {

struct first_failure {
  outcome<void> found = {};

  void note(const outcome<void>& done) {
    if (done) return;
    log().error("{}", done.error().message);
    if (found) found = done;
  }
};

outcome<void> clear_network(loop& io, const state_dir& dir, const managed_network& network) {
  auto* driver = find_network_driver(network.type);
  if (!driver) return {};
  if (auto* service = driver->service()) end_service(io, service->note(network), nullptr);
  TRY(driver->remove(network)); // its directory keeps the leases
  return apply_firewall(firewall_name(dir, network.id()), {}).map([](bool) {});
}

outcome<void> clear_network_services(loop& io, const state_dir& dir) {
  for (auto* service : {&zone_service, &bgp_service}) end_service(io, service->note_in(dir), nullptr);
  TRY(apply_firewall(former_firewall_name(dir), {}));
  return clear_vswitch({dir.id, dir.ovn_links()});
}

outcome<void> clear_cloud(loop& io, const state_dir& dir) {
  cloud::service_set processes{io, dir};
  return cloud::clear_services(processes, dir);
}

std::vector<std::string> folders_in(const std::string& path) {
  std::vector<std::string> out;
  std::error_code none;
  for (auto& each : std::filesystem::directory_iterator{path, none}) out.push_back(each.path().filename().string());
  return out;
}

// Without the database, the directory of a pool says how to find it. A remote pool has nothing open on this host.
outcome<void> close_unrecorded_pool(const state_dir& dir, const std::string& name) {
  pool_place place{name, dir.storage_pools + "/" + name, dir.disks};
  if (is_mount_point(place.directory)) return unmount(place.directory);
  auto managed = managed_pool_in(place.directory);
  if (!managed || traits_of(managed->first).is_remote) return {};
  auto driver = make_storage_driver(managed->first, place, {});
  if (!driver) return fail(fault::unsupported, "The storage pool " + name + " has an unknown driver");
  auto found = driver->recognise(managed->second);
  if (!found && found.error().code == fault::not_found) return {};
  return found.and_then([&](const config_map&) { return driver->close(); });
}

// All are asked before the first is waited for. Who goes on after that is ended by force.
void stop_all(const std::vector<std::string>& keys, std::initializer_list<instance_driver*> drivers) {
  using clock = std::chrono::steady_clock;
  using std::chrono::milliseconds;
  constexpr milliseconds patience{30'000}; // as an instance has that does not say otherwise
  std::vector<pid_t> asked;
  for (auto& key : keys)
    for (auto* driver : drivers)
      if (auto it = driver->find(key); it && *it && driver->request_stop(key, (*it)->leader))
        asked.push_back((*it)->leader);
  auto end = clock::now() + patience;
  for (auto leader : asked)
    lxc::await_end(leader, std::max(milliseconds{0}, std::chrono::duration_cast<milliseconds>(end - clock::now())));
}

void end_guard(const state_dir& dir) {
  if (auto pid = find_process(guard_command(dir)); pid != 0 && ::kill(pid, SIGTERM) == 0)
    lxc::await_end(pid, std::chrono::seconds{5});
}

} // namespace

outcome<void> clear_host(services& with) {
  first_failure out;
  release_unused_hardware(with.dir, with.containers, with.machines);
  end_guard(with.dir);
  auto records = with.db.read();
  for (auto& network : all_networks(records, with.dir.networks)) out.note(clear_network(with.io, with.dir, network));
  records.scan(table_here(records, table::pools), "", [&](std::string_view name, std::string_view) {
    auto driver = driver_of_pool(with, name);
    out.note(driver ? (*driver)->close() : tl::unexpected{driver.error()});
    return true;
  });
  out.note(clear_cloud(with.io, with.dir));
  out.note(clear_network_services(with.io, with.dir));
  return out.found;
}

outcome<void> clear_host_by_traces(const state_dir& dir, instance_driver& containers, instance_driver& machines) {
  first_failure out;
  auto keys = lxc::cgroup_tree{"troupe-" + dir.id}.keys();
  stop_all(keys, {&machines, &containers});
  for (auto& key : keys)
    for (auto* driver : {&machines, &containers}) driver->sweep(key);
  release_unused_hardware(dir, containers, machines);
  end_guard(dir);
  loop io{"io"};
  for (auto& name : folders_in(dir.networks)) // only bridges have one
    out.note(clear_network(io, dir, {"bridge", name, {}, dir.networks + "/" + name}));
  for (auto& name : folders_in(dir.storage_pools)) out.note(close_unrecorded_pool(dir, name));
  out.note(clear_cloud(io, dir));
  out.note(clear_network_services(io, dir));
  return out.found;
}

} // namespace troupe
