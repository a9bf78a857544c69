#include "actors/config/config_keys.hpp"

#include "actors/config/application.hpp"
#include "actors/config/device_options.hpp"
#include "actors/config/instance_kinds.hpp"
#include "actors/config/snapshot_pattern.hpp"
#include "actors/config/volume_content.hpp"
#include "actors/records/names.hpp"
#include "actors/records/network_records.hpp"
#include "backends/host/apparmor.hpp"
#include "backends/instance/id_maps.hpp"
#include "backends/instance/lxc/lxc_limits.hpp"
#include "backends/instance/lxc/raw_lxc.hpp"
#include "messages/try.hpp"
#include "runtime/base/size.hpp"

#include <algorithm>
#include <charconv>

namespace troupe {
namespace {

// What differs between two maps, as keys.
template <class Map>
std::vector<std::string> differences(const Map& a, const Map& b) {
  std::vector<std::string> out;
  for (auto& [key, value] : a)
    if (auto at = b.find(key); at == b.end() || at->second != value) out.push_back(key);
  for (auto& [key, value] : b)
    if (!a.count(key)) out.push_back(key);
  return out;
}

outcome<void> must(bool good, std::string_view key, std::string_view value, const char* why) {
  if (good) return {};
  return fail(fault::invalid,
              "Invalid value \"" + std::string{value.substr(0, 200)} + "\" for \"" + std::string{key} + "\": " + why);
}

// Leading zeros do not make it more.
bool is_zero(std::string_view number) { return number.find_first_not_of('0') == number.npos; }

outcome<void> check_memory(std::string_view key, std::string_view value) {
  constexpr uint64_t least = 1'000'000; // bytes
  if (!value.ends_with('%'))
    return must(parse_size(value).value_or(0) >= least, key, value, "it must be at least 1MB; add a unit, as in 4GiB");
  value.remove_suffix(1);
  return must(!is_zero(value) && (value.size() < 3 || value == "100"), key, value, "a percentage must be 1% to 100%");
}

outcome<void> check_cpus(std::string_view key, std::string_view value) {
  bool number = is_well_formed(forms::whole, value);
  return must(number ? !is_zero(value) : !lxc::parse_cpu_list(value).empty(), key, value,
              "it must be a number from 1, or a set like 0-3,7");
}

outcome<void> check_nodes(std::string_view key, std::string_view value) {
  return must(!lxc::parse_cpu_list(value).empty(), key, value, "it must be a set like 0-1");
}

outcome<void> check_allowance(std::string_view key, std::string_view value) {
  auto slash = value.find("ms/");
  bool none = slash == value.npos
                  ? is_zero(value.substr(0, value.size() - 1))
                  : is_zero(value.substr(0, slash)) || is_zero(value.substr(slash + 3, value.size() - slash - 5));
  return must(!none, key, value, "the CPU time must be above 0");
}

// "25ms/100ms": the kernel shares out a second at most.
outcome<void> check_quota(std::string_view key, std::string_view value) {
  auto slash = value.find("ms/");
  auto period = slash == value.npos ? "" : std::string{value.substr(slash + 3, value.size() - slash - 5)};
  if (auto good =
          must(period.size() < 5 && std::atoi(period.c_str()) <= 1000, key, value, "the period must be at most 1000ms");
      !good)
    return good;
  return check_allowance(key, value);
}

outcome<void> check_rlimit(std::string_view key, std::string_view value) {
  auto colon = value.find(':');
  if (colon == value.npos) return {};
  auto number = [](std::string_view text) {
    uint64_t out = UINT64_MAX; // "unlimited"
    std::from_chars(text.data(), text.data() + text.size(), out);
    return out;
  };
  return must(number(value.substr(0, colon)) <= number(value.substr(colon + 1)), key, value,
              "in SOFT:HARD, the soft limit must not exceed the hard limit");
}

outcome<void> check_processes(std::string_view key, std::string_view value) {
  return must(!is_zero(value), key, value, "it must be at least 1");
}

outcome<void> check_pattern(std::string_view, std::string_view value) {
  auto name = next_snapshot_name({}, value, now_seconds());
  return name ? check_plain_name("Snapshot", *name) : tl::unexpected{name.error()};
}

// What is well-formed and would be refused all the same, once it is too late.
struct sense_row {
  std::string_view key;
  outcome<void> (*check)(std::string_view key, std::string_view value);
};
constexpr sense_row senses[] = {
    {"limits.cpu", check_cpus},
    {"limits.cpu.allowance", check_quota},
    {"limits.cpu.nodes", check_nodes},
    {"limits.memory", check_memory},
    {"limits.processes", check_processes},
    {"raw.apparmor", [](std::string_view, std::string_view value) { return check_profile_lines(value); }},
    {"raw.lxc", [](std::string_view, std::string_view value) { return lxc::check_raw_lxc(value); }},
    {"raw.seccomp", [](std::string_view, std::string_view value) { return lxc::check_policy(value, true); }},
    {"security.syscalls.allow",
     [](std::string_view, std::string_view value) { return lxc::check_policy(value, false); }},
    {"security.syscalls.deny",
     [](std::string_view, std::string_view value) { return lxc::check_policy(value, false); }},
    {"snapshots.pattern", check_pattern},
};

// security.guestapi is not among them: false would ask to switch the guest API off.
constexpr std::string_view instance_off_values =
    "boot.host_shutdown_action=stop limits.memory.oom_priority=0 limits.network.priority=0 "
    "migration.incremental.memory=false nvidia.runtime=false security.delegate_bpf=false security.iommu=false "
    "security.sev=false security.sev.policy.es=false security.syscalls.deny_compat=false "
    "security.syscalls.intercept.bpf=false security.syscalls.intercept.bpf.devices=false "
    "security.syscalls.intercept.sched_setscheduler=false ubuntu_pro.guest_attach=off";

outcome<void> check_sense(const std::string& key, const std::string& value) {
  if (key.starts_with("limits.kernel.")) return check_rlimit(key, value);
  auto at = std::find_if(std::begin(senses), std::end(senses), [&](auto& row) { return row.key == key; });
  return at == std::end(senses) ? outcome<void>{} : at->check(key, value);
}

} // namespace

outcome<void> check_instance_config(const config_map& config, const config_map& before) {
  for (auto& [key, value] : config) {
    TRY(check_entry({.keys = instance_keys(), .off_values = instance_off_values}, key, value));
    if (!value.empty() && get(before, key) != value) TRY(check_sense(key, value));
  }
  return {};
}

outcome<void> check_expanded(const snapshot& from, const project_facts& in, schema::InstanceType type,
                             const expansion& effective) {
  TRY(check_kind(type, with_ports(from, effective)));
  auto root = root_disk(effective.devices);
  if (!root) return fail(fault::invalid, "No root device could be found");
  if (std::count_if(effective.devices.begin(), effective.devices.end(), [](auto& it) { return is_root(it.second); }) >
      1)
    return fail(fault::invalid, "More than one root device was found");
  auto on = get(*root, "pool");
  auto pool = load<schema::PoolSpec>(from, table::pools, on);
  if (!pool) return fail(fault::invalid, "Storage pool \"" + std::string{on} + "\" does not exist");
  TRY(check_pool_holds(from, on, pool_content::volumes));
  if (!get(effective.config, "raw.seccomp").empty())
    for (auto& [key, value] : effective.config)
      if (key.starts_with("security.syscalls.") && !value.empty() && is_true(value) &&
          key.find("intercept") != key.npos)
        return fail(fault::invalid, "\"raw.seccomp\" replaces the whole policy, so \"" + key + "\" cannot be set too");
  if (is_true(get(effective.config, "security.privileged")) && !get(effective.config, "raw.idmap").empty())
    return fail(fault::invalid, "\"raw.idmap\" cannot be set on a privileged instance, which uses the host's IDs");
  for (auto& [name, device] : effective.devices) {
    TRY(check_volume_of(from, in, type, name, device));
    auto network = get(device, "network");
    if (get(device, "type") == "nic" && !network.empty() &&
        !from.get(table::networks, in_project(in.home_of(feature::networks), network)))
      return fail(fault::invalid, "Device \"" + name + "\": network \"" + std::string{network} + "\" does not exist");
  }
  for (auto& [name, device] : effective.devices) TRY(check_on_port(name, device, port_of(from, in.name, device)));
  return {};
}

outcome<void> check_running_change(const expansion& before, const expansion& after) {
  for (auto& key : differences(before.config, after.config))
    if (auto row = find_instance_key(key); row && row->when == applies::stopped)
      return fail(fault::wrong_state,
                  "Config key \"" + key + "\" cannot be changed while the instance is running; stop it first");
  return check_live_devices(before.devices, after.devices);
}

std::vector<std::string> changes_at_restart(const expansion& before, const expansion& after) {
  std::vector<std::string> out;
  for (auto& key : differences(before.config, after.config))
    if (auto row = find_instance_key(key);
        row && (row->when == applies::at_restart || (is_application(after.config) && key.starts_with("environment."))))
      out.push_back(key);
  return out;
}

} // namespace troupe
