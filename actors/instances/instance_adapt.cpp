#include "actors/instances/instance_adapt.hpp"
#include "actors/networks/stray_tables.hpp"

#include "actors/config/application.hpp"
#include "actors/config/project_keys.hpp"
#include "actors/instances/conditions.hpp"
#include "actors/instances/host/host_change.hpp"
#include "actors/instances/inside.hpp"
#include "actors/instances/instance_guest.hpp"
#include "actors/instances/instance_status.hpp"
#include "actors/instances/nic_upkeep.hpp"
#include "actors/messaging/ask.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/networks/networks.hpp"
#include "actors/records/lifecycle_event.hpp"
#include "actors/records/location.hpp"
#include "actors/records/mention_index.hpp"
#include "actors/records/names.hpp"
#include "actors/records/network_records.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/volume_move.hpp"
#include "backends/instance/id_maps.hpp"

#include <algorithm>
#include <atomic>
#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

constexpr warning_kind nodes_not_watched{"Host devices are not watched", schema::Warning::Severity::MODERATE};
constexpr auto forwarder_pause = std::chrono::seconds{1};
// In the config of a running instance: its guest API is off; the API was mounted after the container had started.
constexpr const char *guest_api_key = "security.devlxd", *late_guest_api_key = "volatile.devlxd.hotplugged";

bool has_guest_api(const expansion& of) { return is_true(get(of.config, guest_api_key, "true")); }

bool is_up(const instance_data& me) {
  return me.now == instance_state::RUNNING || me.now == instance_state::FROZEN || me.now == instance_state::STOPPING;
}

// For changes that no client waits for. `what`: the start of a sentence.
void warn_not_applied(const instance_ptr& me, const std::string& what, const error& why) {
  log().error("Instance {}: {}: {}", me->id(), what, why.message);
  if (!is_up(*me) || me->now == instance_state::STOPPING) return; // the stop may have caused the failure
  raise_warning(me->with, warnings::not_applied, me->project, me->url(), what + ": " + why.message);
}

void next_change(const instance_ptr& me) {
  me->adapting = false;
  if (me->adaptations.empty()) return;
  auto next = std::move(me->adaptations.front());
  me->adaptations.pop_front();
  next();
}

// For work that starts from the devices as the current change leaves them. It may begin a change of its own.
void after_change(const instance_ptr& me, const std::function<void()>& work) {
  me->adaptations.emplace_back([me, work] {
    work();
    if (!me->adapting) next_change(me);
  });
}

host_change change_of(const instance_ptr& me, expansion to) {
  host_change what;
  what.who = live_instance_of(*me);
  what.type = me->type;
  what.to = std::move(to);
  what.places = disk_places_of(me->with.db.read(), me->project);
  what.table = table_of(*me);
  what.running = me->forwarding;
  what.forwarder_ended = restarts_forwarders(me, me->life);
  return what;
}

// The NICs whose network has to hear of the change: new and changed ones, and those that lack an allocated address.
std::vector<nic_facts> nics_to_attach(const host_change& change) {
  auto nics = nics_of(change.to);
  std::erase_if(nics, [&](const nic_facts& nic) {
    bool lacks = (needs_allocation(nic, "ipv4") && nic.allocated_ipv4.empty()) ||
                 (needs_allocation(nic, "ipv6") && nic.allocated_ipv6.empty());
    return !lacks &&
           std::ranges::all_of(change.from, [&](auto& from) { return device_in(from, nic.device) == nic.config; });
  });
  return nics;
}

// Those that the change takes off their network.
std::vector<nic_facts> nics_to_detach(const host_change& change) {
  std::vector<nic_facts> out, stay = nics_of(change.to);
  for (auto& from : change.from)
    for (auto& nic : nics_of(from))
      if (std::ranges::none_of(stay, [&](auto& it) { return it.device == nic.device && it.network == nic.network; }))
        out.push_back(std::move(nic));
  return out;
}

void change_now(const instance_ptr& me, host_change what, std::function<void(outcome<void>)> then) {
  auto to = what.to;
  auto life = me->life;
  inside_instance(
      me->self, me->with, me->key(), [&with = me->with, what]() mutable { return change_host(with, std::move(what)); },
      [me, to, life, then, gone = nics_to_detach(what)](outcome<host_now> done) mutable {
        if (done && life == me->life) {
          me->forwarding = std::move(done->running);
          me->live = {std::move(to.config), std::move(done->devices)};
          me->volumes = std::move(done->volumes);
          me->status = with_life(*me, me->status);
          watch_optional_nodes(me);
          detach_nics(me, gone);
          keep_up_nics(me);
        }
        then(done ? outcome<void>{} : outcome<void>{tl::unexpected{done.error()}});
        next_change(me);
      });
}

void locate_and_change(const instance_ptr& me, host_change what, std::function<void(outcome<void>)> then) {
  auto spec = me->spec();
  auto pool = spec ? spec->read([](auto s) { return text(s.getPool()); }) : std::string{};
  auto located = [me, what, then](const outcome<root_mount_ptr>& root) mutable {
    if (!root) {
      then(tl::unexpected{root.error()});
      return next_change(me);
    }
    what.places.volumes.root = **root;
    for (const auto& disk : me->volumes.disks) // they stay what they are when their volumes come to this member
      if (disk.second.is_foreign) what.places.volumes.disks.insert(disk);
    change_now(me, std::move(what), then);
  };
  ask<mount_reply>(me->self, me->with.find(role::pools), borrow_volume{pool, volume_named(me->volume())}, located);
}

// A change of the devices must see the new process, or it would leave it running.
void run_forwarder_again(const instance_ptr& me, uint64_t life, const std::string& device) {
  between_adaptations(me, [me, life, device](const std::function<void()>& done) {
    auto at = me->live.devices.find(device);
    if (life != me->life || !is_up(*me) || at == me->live.devices.end() || !has_forwarder(at->second)) return done();
    // A process that cannot listen both fails the start and ends.
    auto retry = [restart = restarts_forwarders(me, life), device, is_due = std::make_shared<std::atomic<bool>>()] {
      if (!is_due->exchange(true)) restart(device);
    };
    inside_instance(
        me->self, me->with, me->key(),
        [&with = me->with, who = live_instance_of(*me), live = me->live, device, retry] {
          return start_forwarder(with, who, live, device, retry);
        },
        [me, life, device, retry, done](outcome<forwarder_ptr> started) {
          if (!started) warn_not_applied(me, "Cannot restart device " + device, started.error());
          if (started && life == me->life) me->forwarding[device] = std::move(*started);
          if (!started) retry();
          done();
        });
  });
}

} // namespace

namespace {

// Adds what only the status of the running instance knows: the ids that it was started with, a guest API that was
// mounted later, and the allocated addresses of NICs that still need them.
expansion with_running_keys(const instance_data& me, expansion to) {
  std::erase_if(to.config, [](auto& entry) { return is_allocation_key(entry.first); });
  auto keep = [&](const std::string& key) {
    if (auto at = me.live.config.find(key); at != me.live.config.end()) to.config.insert(*at);
  };
  keep("raw.idmap");
  keep(late_guest_api_key);
  for (auto& nic : nics_of(to))
    for (auto* family : {"ipv4", "ipv6"})
      if (needs_allocation(nic, family)) keep(allocation_key(nic.device, family));
  return to;
}

// When the guest API is switched on, a container gets the directory of its socket mounted, and a VM's agent serves it.
void add_guest_api(const instance_ptr& me, host_change what, const std::function<void(outcome<void>)>& then) {
  auto spec = me->spec();
  if (!spec || has_guest_api(me->live) || !has_guest_api(what.to)) return locate_and_change(me, std::move(what), then);
  listen_for_guest(me, *spec, [me, what = std::move(what), then](const outcome<std::string>& directory) mutable {
    if (!directory) {
      then(tl::unexpected{directory.error()});
      return next_change(me);
    }
    what.guest_dir = *directory;
    if (!me->is_machine()) what.to.config[late_guest_api_key] = "true";
    locate_and_change(me, std::move(what), then);
  });
}

bool names_a_card(const std::string& key) {
  return key.starts_with("volatile.") &&
         (key.ends_with(".hwaddr") || key.ends_with(".host_name") || key.ends_with(".name"));
}

} // namespace

expansion live_part(const expansion& effective) {
  expansion out;
  out.devices = effective.devices;
  out.project = effective.project;
  for (auto& [key, value] : effective.config)
    if (key.starts_with("limits.") || names_a_card(key) || is_allocation_key(key)) out.config.emplace(key, value);
  if (is_application(effective.config)) out.config.emplace("image.type", "oci");
  if (!has_guest_api(effective)) out.config.emplace(guest_api_key, "false");
  return out;
}

std::string table_of(const instance_data& me) { return instance_firewall_name(me.with.dir, me.key()); }

live_instance live_instance_of(const instance_data& me) {
  return me.status.read([&](schema::InstanceStatus::Reader s) {
    return live_instance{me.key(), s.getLeader(),
                         with_mapped_root({s.getIdmapBase(), s.getIdmapSize()}, get(me.live.config, "raw.idmap"))};
  });
}

std::function<void(const std::string&)> restarts_forwarders(const instance_ptr& me, uint64_t life) {
  auto actor = handle_of(me->self);
  return [me, actor, life](const std::string& device) {
    post(actor, resume{[me, life, device] {
           if (life != me->life) return;
           send_later(me->self, forwarder_pause, resume{[me, life, device] { run_forwarder_again(me, life, device); }});
         }});
  };
}

void attach_nics(const instance_ptr& me, std::vector<nic_facts> nics, config_map allocated,
                 std::function<void(outcome<config_map>)> then) {
  std::erase_if(nics, [](auto& nic) { return !nic.managed; });
  if (nics.empty()) return then(std::move(allocated));
  auto nic = std::move(nics.front());
  nics.erase(nics.begin());
  std::string aliases{get(expanded_config_of(*me), "oci.dns.aliases")}; // they need an address that is known in advance
  if (!aliases.empty()) nic.config.emplace("dns.aliases", aliases);
  const bool allocates_ipv4 =
      needs_allocation(nic, "ipv4") || (!aliases.empty() && get(nic.config, "ipv4.address").empty());
  attach_nic request{
      network_of_nic(me->with.db.read(), me->project, nic.config),
      {me->key() + "." + nic.device, nic.hwaddr, dns_name(me->project, me->name), nic.ipv4, nic.ipv6},
      {nic.host_name, nic.config, allocates_ipv4, needs_allocation(nic, "ipv6"), me->id() + '/' + nic.device}};
  auto announced = [me, nics, allocated, then, request,
                    device = nic.device](const outcome<host_addresses_reply>& host) mutable {
    if (!host) return then(tl::unexpected{host.error()});
    if (request->getAllocateIpv4()) allocated[allocation_key(device, "ipv4")] = (*host)->getIpv4();
    if (request->getAllocateIpv6()) allocated[allocation_key(device, "ipv6")] = (*host)->getIpv6();
    attach_nics(me, std::move(nics), std::move(allocated), std::move(then));
  };
  ask<host_addresses_reply>(me->self, me->with.find(role::networks), request, announced);
}

void detach_nics(const instance_ptr& me, const std::vector<nic_facts>& nics) {
  std::set<std::pair<network_id, std::string>> ports;
  for (auto& nic : nics)
    if (nic.managed) ports.emplace(network_of_nic(me->with.db.read(), me->project, nic.config), nic.device);
  for (auto& [network, device] : ports)
    tell(me->self, me->with.find(role::networks),
         detach_nic{network, me->key() + '.' + device, me->id() + '/' + device});
}

std::vector<nic_facts> possible_nics(const instance_data& me) {
  auto out = nics_of(me.live);
  auto records = me.with.db.read();
  if (auto spec = me.spec())
    for (auto& nic : spec->read([&](auto s) { return nics_of(with_ports(records, expand(records, s))); }))
      out.push_back(std::move(nic));
  return out;
}

void between_adaptations(const instance_ptr& me, const std::function<void(std::function<void()>)>& work) {
  if (me->adapting) return me->adaptations.push_back([me, work] { between_adaptations(me, work); });
  me->adapting = true;
  work([me] { next_change(me); });
}

void adapt(const instance_ptr& me, expansion to, bool repair, std::vector<expansion> also_from,
           std::function<void(outcome<void>)> then) {
  if (me->adapting)
    return me->adaptations.push_back([me, to, repair, also_from, then] { adapt(me, to, repair, also_from, then); });
  me->adapting = true;
  if (!is_up(*me)) {
    then({});
    return next_change(me);
  }
  for (auto* devices : {&me->live.devices, &me->booted, &to.devices})
    apply_volume_renames(me->with.db.read(), me->project, *devices);
  auto what = change_of(me, with_running_keys(*me, live_part(to)));
  what.repair = repair;
  what.from = std::move(also_from);
  what.from.push_back(me->live);
  auto nics = nics_to_attach(what);
  attach_nics(me, std::move(nics), what.to.config, [me, what, then](outcome<config_map> config) mutable {
    if (config) what.to.config = std::move(*config);
    if (config || what.repair) return add_guest_api(me, std::move(what), then);
    then(tl::unexpected{config.error()});
    next_change(me);
  });
}

namespace {

bool other_runs_with(const snapshot& records, std::string_view self, std::string_view hwaddr) {
  return std::ranges::any_of(candidate_keys(records, table::instances, identifier_mention(hwaddr)), [&](auto& key) {
    if (key == self) return false;
    auto spec = load<schema::InstanceSpec>(records, table::instances, key).value();
    return spec.read([&](auto s) { return shown_status_of(records, s); }).read([](auto s) {
      return s.getMonitor() > 0;
    });
  });
}

// A copy may have come with the MAC addresses of its original's cards (lxc copy --refresh), to stand by for it. If that
// one runs when the copy starts for the first time, the copy gets others.
void part_from_original(const instance_data& me, const snapshot& records, config_map& own) {
  if (me.now != instance_state::STARTING || get(own, "volatile.apply_template") != "copy") return;
  std::erase_if(own, [&](const auto& entry) {
    return entry.first.starts_with("volatile.") && entry.first.ends_with(".hwaddr") &&
           other_runs_with(records, me.id(), entry.second);
  });
}

} // namespace

void settle_record(const instance_ptr& me, std::function<void(outcome<spec_record>)> then) {
  auto spec = me->spec();
  if (!spec) return then(fail(fault::not_found, "Instance not found"));
  auto records = me->with.db.read();
  auto before = spec->read([](auto s) { return to_map(s.getConfig()); });
  auto own = before;
  part_from_original(*me, records, own);
  settle_volatile(me->name, own, spec->read([&](auto s) { return with_ports(records, expand(records, s)); }));
  if (own == before) return then(*spec);
  auto settled = changed(
      *spec, [&](schema::InstanceSpec::Builder s) { fill(s.initConfig(static_cast<unsigned>(own.size())), own); });
  batch change;
  change.conditions.push_back(unchanged(records, table::instances, me->id()));
  change.writes.push_back(put_record(*me, settled));
  commit(me->self, me->with, change,
         [settled, then](outcome<void> done) { done ? then(settled) : then(tl::unexpected{done.error()}); });
}

namespace {

// After a crash, the instance may already have a device that its stored status lacks. The attempt then fails, its
// rollback removes the device, and a second attempt succeeds.
void follow(const instance_ptr& me, const spec_record& spec, const std::function<void()>& then) {
  auto records = me->with.db.read();
  auto to =
      with_running_keys(*me, live_part(spec.read([&](auto s) { return with_ports(records, expand(records, s)); })));
  auto applied = [me, then] {
    resolve_warning(me->with, warnings::not_applied, me->project, me->url());
    then();
  };
  bool retries = std::exchange(me->live_is_restored, false);
  if (to.devices == without_nodes(me->live.devices) && to.config == me->live.config) return applied();
  auto had = me->live;
  adapt(me, to, false, {}, [me, to, had, retries, applied, then](outcome<void> done) {
    if (done) {
      record_state(me, "");
      return applied();
    }
    if (!retries) warn_not_applied(me, "Cannot apply its profiles", done.error());
    adapt(me, had, true, {to}, [me, retries, then](auto&&) { retries ? follow_record(me, then) : then(); });
  });
}

} // namespace

void follow_record(const instance_ptr& me, std::function<void()> then) {
  if (!me->spec()) return then();
  follow_conditions(me);
  settle_record(me, [me, then](const outcome<spec_record>& settled) {
    if (settled) return is_up(*me) ? follow(me, *settled, then) : then();
    warn_not_applied(me, "Cannot apply its profiles", settled.error());
    then();
  });
}

namespace {

void tell_of_nodes(const instance_ptr& me, const device_map& before) {
  static const config_map none;
  batch change;
  auto of = [](const device_map& devices, const std::string& name) -> const config_map& {
    auto at = devices.find(name);
    return at == devices.end() ? none : at->second;
  };
  auto tell = [&](const device_map& in, const device_map& not_in, std::string_view action) {
    for (auto& [name, device] : in)
      for (auto& node : remembered_nodes(name, device)) {
        auto same = remembered_nodes(name, of(not_in, name));
        if (std::any_of(same.begin(), same.end(), [&](auto& other) { return other.path == node.path; })) continue;
        header head;
        head.project = me->project;
        change.events.push_back(
            lifecycle_event(head, "instance", me->name, action, me->url(), {{"device", name}, {"path", node.path}}));
      }
  };
  tell(before, me->live.devices, "instance-device-unplugged");
  tell(me->live.devices, before, "instance-device-plugged");
  if (!change.events.empty()) propose_quietly(me->self, me->with, change);
}

} // namespace

void watch_optional_nodes(const instance_ptr& me) {
  auto paths = is_up(*me) ? optional_node_paths(me->live.devices) : std::vector<std::string>{};
  if (paths.empty()) return me->node_watch.reset();
  if (me->node_watch && me->node_watch->paths() == paths) return;
  auto changed = [actor = handle_of(me->self)] { post(actor, host_changed{}); };
  auto watch = path_watch::start(me->with.io, std::move(paths), changed);
  if (!watch)
    return raise_warning(me->with, nodes_not_watched, me->project, me->url(),
                         "Devices with required=false are not hot-plugged: " + watch.error().message);
  resolve_warning(me->with, nodes_not_watched, me->project, me->url());
  me->node_watch = std::move(*watch);
  changed(); // a node may have appeared before the watch began
}

void follow_devices(const instance_ptr& me) {
  if (me->adapting) return after_change(me, [me] { follow_devices(me); });
  watch_optional_nodes(me);
  auto& devices = me->live.devices;
  bool any = std::any_of(devices.begin(), devices.end(), [](auto& entry) { return is_found(entry.second); });
  if (!any || !is_up(*me)) return;
  adapt(me, me->live, false, {}, [me, before = devices](outcome<void> done) {
    if (!done && done.error().code == fault::wrong_state) return; // the instance has just ended
    if (!done) return warn_not_applied(me, "Cannot hot-plug a host device", done.error());
    if (before == me->live.devices) return;
    record_state(me, "");
    tell_of_nodes(me, before);
  });
}

void refresh_disks(const instance_ptr& me, std::function<void()> then) {
  if (me->adapting) return after_change(me, [me, then] { refresh_disks(me, then); });
  adapt(me, me->live, false, {}, [me, then](const outcome<void>& done) {
    if (!done) warn_not_applied(me, "Cannot update its disks", done.error());
    then();
  });
}

void recover_life(const instance_ptr& me, bool rebooted) {
  if (!rebooted) {
    keep_up_nics(me);
    for (auto& [name, device] : me->live.devices)
      if (has_forwarder(device)) run_forwarder_again(me, me->life, name);
    return follow_devices(me);
  }
  auto to = me->live;
  end_nic_upkeep(*me); // until it has its devices again
  me->live = {me->live.config, me->booted};
  if (me->live.config.contains(late_guest_api_key)) me->live.config[guest_api_key] = "false"; // the mount is gone
  me->forwarding.clear(); // they have ended with the init they were for
  inside_instance(
      me->self, me->with, me->key(),
      [&with = me->with, what = change_of(me, me->live)] { return complete_host(with, what); },
      [me, to](outcome<forwarders> done) {
        if (!done) warn_not_applied(me, "Cannot set it up after its reboot", done.error());
        if (done) me->forwarding = std::move(*done);
        adapt(me, to, false, {}, [me](const outcome<void>& changed) {
          if (!changed) warn_not_applied(me, "Cannot restore its devices after its reboot", changed.error());
          record_state(me, "");
          keep_up_nics(me);
        });
      });
}

status_record with_life(const instance_data& me, const status_record& status) {
  return changed(status, [&](schema::InstanceStatus::Builder s) {
    fill(s.initDevices(static_cast<unsigned>(me.live.devices.size())), me.live.devices);
    fill(s.initConfig(static_cast<unsigned>(me.live.config.size())), me.live.config);
    fill(s.initBooted(static_cast<unsigned>(me.booted.size())), me.booted);
  });
}

void restore_life(instance_data& me, const status_record& recorded) {
  recorded.read([&](schema::InstanceStatus::Reader s) {
    auto spec = me.spec();
    if (!s.hasBooted() && spec) { // of a daemon that did not write it down
      me.live = live_part(spec->read([&](auto is) { return expand(me.with.db.read(), is); }));
      me.booted = me.live.devices;
      return;
    }
    me.live = {to_map(s.getConfig()), to_map(s.getDevices())};
    me.booted = to_map(s.getBooted());
  });
}

} // namespace troupe
