#include "actors/instances/host/host_change.hpp"

#include "actors/config/instance_firewall.hpp"
#include "actors/devices/hardware.hpp"
#include "backends/instance/machine_states.hpp"

#include <algorithm>
#include <set>

namespace troupe {
namespace {

struct changer {
  services& with;
  host_change& it;

  instance_driver& driver() const { return with.driver(it.type); }

  // Calls a member function of the device's type.
  template <class Step>
  auto call(Step step, const expansion& in, const std::string& name) const {
    host_device device{with, it, in, name};
    return (device.type().*step)(device);
  }

  device_change kind_of_change(const std::string& name) const {
    auto worst = device_change::none;
    for (auto& from : it.from) worst = std::max(worst, compare_device(device_in(from, name), device_in(it.to, name)));
    return worst;
  }

  // A VM's drive that is replugged gets its limits when it is plugged.
  std::vector<disk_limit> disk_limits() const {
    std::vector<disk_limit> out;
    for (auto& [name, device] : it.to.devices)
      if (auto limit = call(&device_type::io_limit, it.to, name))
        if (!it.is_vm() || kind_of_change(name) != device_change::replug) out.push_back(std::move(*limit));
    return out;
  }

  // The mount is still there if the API was on earlier.
  outcome<void> plug_guest_api() {
    if (auto* vm = machine_states::of(driver())) return vm->add_guest_api(it.who.key, it.guest_dir);
    mount_plan plan;
    plan.device = "security.devlxd";
    plan.source = it.guest_dir;
    plan.path = "/dev/lxd";
    plan.propagation = "private";
    plan.readonly = true;
    return driver().unplug(it.who, plan).and_then([&] { return driver().plug(it.who, plan); });
  }

  std::vector<std::string> names() const {
    std::set<std::string> all;
    for (auto& from : it.from)
      for (auto& [name, device] : from.devices) all.insert(name);
    for (auto& [name, device] : it.to.devices) all.insert(name);
    std::vector<std::string> out{all.begin(), all.end()};
    // A disk is mounted after the disk that contains its path.
    std::stable_sort(out.begin(), out.end(), [&](auto& a, auto& b) {
      return get(device_in(it.to, a), "path") < get(device_in(it.to, b), "path");
    });
    return out;
  }

  outcome<void> run() {
    TRY(driver().limit(it.who.key, it.to.config, disk_limits()));
    std::vector<std::string> replugged, settled;
    for (auto& name : names()) {
      auto change = kind_of_change(name);
      if (change == device_change::replug) replugged.push_back(name);
      if (change == device_change::in_place) settled.push_back(name);
    }
    for (auto& name : replugged)
      for (auto& from : it.from) TRY(call(&device_type::unplug, from, name));
    if (it.repair)
      for (auto& name : replugged) TRY(call(&device_type::unplug, it.to, name));
    for (auto& name : settled)
      for (auto& from : it.from) call(&device_type::unsettle, from, name);
    if (std::any_of(it.from.begin(), it.from.end(), has_rules) || has_rules(it.to))
      TRY(apply_rules_of(it.to, it.table));
    for (auto& name : settled) TRY(call(&device_type::settle, it.to, name));
    for (auto& name : replugged) TRY(call(&device_type::plug, it.to, name));
    for (auto& [name, device] : it.to.devices)
      if (std::find(replugged.begin(), replugged.end(), name) == replugged.end())
        TRY(call(&device_type::refresh, it.to, name));
    return it.guest_dir.empty() ? outcome<void>{} : plug_guest_api();
  }
};

} // namespace

outcome<host_now> change_host(services& with, host_change what) {
  auto& volumes = what.places.volumes;
  auto user = TRY(volume_user_of(with, what.who.key, what.type, what.who.ids, what.to.config));
  if (auto lent = lend_disks(with, what.places.home, what.to.devices, volumes, &user); !lent && !what.repair)
    return tl::unexpected{lent.error()};
  instance_volumes kept{volumes.root, {}};
  for (const auto& [name, device] : what.to.devices)
    if (const auto* volume = volumes.find(device)) kept.disks.emplace(instance_volumes::key_of(device), *volume);
  for (auto& from : what.from) // to tell what is there from what somebody has mounted inside
    static_cast<void>(lend_disks(with, what.places.home, from.devices, volumes));
  TRY(changer{with, what}.run());
  TRY(sync_for_readers(with, what.to.devices, kept));
  return host_now{std::move(what.running), std::move(what.to.devices), std::move(kept)};
}

outcome<void> prepare_host(const expansion& effective, const std::string& table) {
  take_back_interfaces(); // those that could not return at their stop
  for (auto& [name, device] : effective.devices)
    TRY(device_type_of(device).prepare({{name, device}, effective, table}));
  if (has_rules(effective)) TRY(apply_rules_of(effective, table));
  return {};
}

outcome<void> take_hardware(services& with, host_change what, boot_plan& plan) {
  release_hardware_of(what.table); // what could not be given back after its last stop
  for (auto& [name, device] : what.to.devices)
    TRY(device_type_of(device).take_hardware({with, what, what.to, name}, plan));
  return {};
}

outcome<forwarders> complete_host(services& with, host_change what) {
  take_back_interfaces(); // after a reboot from inside
  for (auto& [name, device] : what.to.devices) TRY(device_type_of(device).claim({{name, device}, what.to, what.table}));
  TRY(adjust_inner_ends(what));
  for (auto& [name, device] : what.to.devices) TRY(device_type_of(device).set_up_inside({with, what, what.to, name}));
  forwarders out;
  for (auto& [name, device] : what.to.devices) {
    if (!has_forwarder(device)) continue;
    auto ended = [report = what.forwarder_ended, of = name] { report(of); };
    auto started = device_type_of(device).start_helper({with, what, what.to, name}, ended);
    if (!started) {
      for (auto& [other, process] : out) end_forwarder(process);
      return tl::unexpected{started.error()};
    }
    out[name] = std::move(*started);
  }
  return out;
}

void clear_host_of(const expansion& last, const std::string& table) {
  take_back_interfaces();
  if (has_rules(last)) static_cast<void>(apply_rules_of({}, table));
  for (auto& [name, device] : last.devices) device_type_of(device).release({{name, device}, last, table});
  release_hardware_of(table);
}

outcome<forwarder_ptr> start_forwarder(services& with, const live_instance& who, const expansion& live,
                                       const std::string& name, std::function<void()> ended) {
  host_change change{.who = who, .to = live};
  return device_type_of(live.devices.at(name)).start_helper({with, change, change.to, name}, std::move(ended));
}

} // namespace troupe
