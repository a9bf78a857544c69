#include "actors/instances/running/guest_devices.hpp"

#include "actors/instances/actor/instance_actor.hpp"
#include "actors/instances/host/launch.hpp"
#include "actors/instances/live_config.hpp"
#include "actors/instances/running/network_ports.hpp"
#include "actors/instances/running/network_repair.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/records/network_records.hpp"
#include "actors/storage/volume_move.hpp"
#include "backends/instance/id_maps.hpp"

namespace troupe {
namespace {

// A change that is under way at the exit can hang in the kernel, and must not prevent the next start.
constexpr std::chrono::seconds last_change_patience{10};

// The new and the changed NICs, and those that lack an allocated address.
std::vector<nic_facts> nics_to_attach(const host_change& change) {
  auto nics = nics_of(change.to);
  std::erase_if(nics, [&](const nic_facts& nic) {
    const bool lacks_address = (needs_allocation(nic, "ipv4") && nic.allocated_ipv4.empty()) ||
                               (needs_allocation(nic, "ipv6") && nic.allocated_ipv6.empty());
    const auto has_same = [&](const expansion& from) { return device_in(from, nic.device) == nic.config; };
    return !lacks_address && std::ranges::all_of(change.from, has_same);
  });
  return nics;
}

std::vector<nic_facts> nics_to_detach(const host_change& change) {
  std::vector<nic_facts> former;
  for (const auto& from : change.from) std::ranges::move(nics_of(from), std::back_inserter(former));
  return nics_not_in(std::move(former), nics_of(change.to));
}

expansion live_part_of(const instance& me, const spec_record& spec) {
  const auto records = me.services.db.read();
  return live_part(with_ports(records, expand(records, *spec.view())));
}

} // namespace

live_instance live_process_of(const instance& me, const expansion& live) {
  const auto status = me.status.view();
  const id_range ids{status->getIdmapBase(), status->getIdmapSize()};
  return {me.key(), status->getLeader(), with_mapped_root(ids, get(live.config, "raw.idmap"))};
}

void warn_not_applied(const instance& me, const std::string& what, const error& cause) {
  log().error("Instance {}: {}: {}", me.id(), what, cause.message);
  const bool may_be_due_to_stop = !me.state.guest() || me.state.is(instance_state::STOPPING);
  if (!may_be_due_to_stop) me.raise_warning(warnings::not_applied, what + ": " + cause.message);
}

guest_devices::guest_devices(instance& owner)
    : me_{owner}, network_repair_{std::make_unique<network_repair>(owner, *this)}, helper_timers_{owner.actor} {}

guest_devices::~guest_devices() = default;

void guest_devices::in_background(std::function<void()> work) {
  me_.fibers.run([alive = shared_from_this(), work = std::move(work)] { work(); });
}

void guest_devices::take_over(launched_guest& launched) {
  me_.status.edit([&](schema::InstanceStatus::Builder status) {
    status.setIdmapBase(launched.ids.host);
    status.setIdmapSize(launched.ids.size);
  });
  live_ = launched.live;
  booted_ = live_.devices;
  volumes_ = launched.volumes;
  helpers_ = std::move(launched.helpers);
  process_ = live_process_of(me_, live_);
  note_change();
}

void guest_devices::note_change() {
  check_invariant(!is_released_, "the status has only the devices of the guest that runs");
  me_.status.edit([this](schema::InstanceStatus::Builder status) {
    fill(status.initDevices(count(live_.devices)), live_.devices);
    fill(status.initConfig(count(live_.config)), live_.config);
    fill(status.initBooted(count(booted_)), booted_);
  });
  watch_optional_nodes();
  network_repair_->follow_devices();
}

// ---- changes

outcome<void> guest_devices::change(const expansion& wanted, const std::string& operation) {
  const auto locked = changing_.lock();
  changed_by_ = operation;
  return apply(wanted, {});
}

outcome<void> guest_devices::roll_back(const expansion& former, const expansion& attempted) {
  const auto locked = changing_.lock();
  return apply(former, {.is_repair = true, .also_from = {attempted}});
}

outcome<void> guest_devices::apply(expansion wanted, change_options options) {
  check_invariant(changing_.is_locked(), "the devices of a guest change one at a time");
  if (is_released_) return {};
  auto change = TRY(prepare_change(std::move(wanted), std::move(options)));
  if (is_released_) return {};

  auto applied = me_.inside_guest([&change, &services = me_.services] { return change_host(services, change); });
  if (is_released_) live_ = change.to; // `release` waits for this change, and then removes what it has added
  if (is_released_ || !applied) return applied.map([](const host_now&) {});

  live_ = {change.to.config, std::move(applied->devices)};
  volumes_ = std::move(applied->volumes);
  helpers_ = std::move(applied->running);
  detach_nics(me_, nics_to_detach(change));
  note_change();
  return {};
}

/// Registers the NICs with their networks, opens the guest API if it is switched on, and mounts the root volume.
outcome<host_change> guest_devices::prepare_change(expansion wanted, change_options options) {
  for (auto* devices : {&live_.devices, &booted_, &wanted.devices})
    apply_volume_renames(me_.services.db.read(), me_.project, *devices);
  auto change = describe_change(with_running_keys(live_part(wanted)));
  change.repair = options.is_repair;
  change.from = std::move(options.also_from);
  change.from.push_back(live_);

  const auto allocated = attach_nics(me_, nics_to_attach(change));
  if (!allocated && !change.repair) return tl::unexpected{allocated.error()};
  for (const auto& [key, address] : allocated.value_or(config_map{})) change.to.config[key] = address;

  if (const auto spec = me_.spec(); spec && !has_guest_api(live_.config) && has_guest_api(change.to.config)) {
    change.guest_dir = TRY(me_.guest_api.open(*spec));
    if (!me_.is_vm()) change.to.config[late_guest_api_key] = "true";
  }

  change.places.volumes.root = TRY(me_.mount_root(me_.pool()));
  // The volumes of other members stay what they are when those volumes come to this member.
  for (const auto& disk : volumes_.disks)
    if (disk.second.is_foreign) change.places.volumes.disks.insert(disk);
  return change;
}

host_change guest_devices::describe_change(expansion wanted) {
  return {.who = process_,
          .type = me_.type,
          .to = std::move(wanted),
          .places = disk_places_of(me_.services.db.read(), me_.project),
          .table = me_.firewall_table(),
          .running = helpers_,
          .forwarder_ended = helper_restarter()};
}

/// Adds what only the running guest knows: the IDs that it has started with, a guest API that was mounted later, and
/// the allocated addresses of the NICs that still need them.
expansion guest_devices::with_running_keys(expansion wanted) const {
  std::erase_if(wanted.config, [](const auto& entry) { return is_allocation_key(entry.first); });
  const auto keep = [&](const std::string& key) {
    if (const auto found = live_.config.find(key); found != live_.config.end()) wanted.config.insert(*found);
  };
  keep("raw.idmap");
  keep(late_guest_api_key);
  for (const auto& nic : nics_of(wanted))
    for (const auto* family : {"ipv4", "ipv6"})
      if (needs_allocation(nic, family)) keep(allocation_key(nic.device, family));
  return wanted;
}

// The lock is free during the wait, because the operation's undo needs it.
fiber_mutex::guard guest_devices::lock_when_committed() {
  while (true) {
    auto locked = changing_.lock();
    const auto operation = changed_by_;
    if (operation.empty()) return locked;
    locked.reset();
    static_cast<void>(me_.await_end(operation));
    if (changed_by_ == operation) changed_by_.clear();
  }
}

void guest_devices::follow_record() {
  const auto locked = lock_when_committed();
  const auto spec = me_.spec();
  if (!spec) return;
  // After a crash, the guest may already have a device that its stored status lacks. The first attempt then fails, its
  // rollback removes the device, and the second one succeeds.
  for (int attempts = std::exchange(is_loaded_, false) ? 2 : 1; attempts > 0 && !is_released_; --attempts) {
    const auto former = live_;
    const auto wanted = with_running_keys(live_part_of(me_, *spec));
    const bool is_current = wanted.devices == without_nodes(live_.devices) && wanted.config == live_.config;
    const auto applied = is_current ? outcome<void>{} : apply(wanted, {});
    if (applied && !is_current && !is_released_) me_.status.commit();
    if (applied) return me_.resolve_warning(warnings::not_applied);

    if (attempts == 1) warn_not_applied(me_, "Cannot apply its profiles", applied.error());
    if (const auto restored = apply(former, {.is_repair = true, .also_from = {wanted}}); !restored)
      log().error("Instance {}: Cannot restore its former devices: {}", me_.id(), restored.error().message);
  }
}

void guest_devices::refresh_disks() {
  const auto locked = changing_.lock();
  if (const auto applied = apply(live_, {}); !applied)
    warn_not_applied(me_, "Cannot update its disks", applied.error());
}

void guest_devices::start_disk_refresh() {
  in_background([this] { refresh_disks(); });
}

// ---- the exit

std::vector<pid_t> guest_devices::release() {
  check_invariant(!is_released_, "the devices of a guest are released once");
  is_released_ = true;
  const bool is_changing = changing_.is_locked();
  helper_timers_.abandon();
  helpers_.clear(); // they end with the guest's init
  node_watch_.reset();
  network_repair_->stop();
  me_.resolve_warning(warnings::not_applied);

  auto hanging = clear_host();
  if (!is_changing) return hanging;
  // That change or repair may have created again what was just removed.
  const auto locked = changing_.try_lock_for(last_change_patience);
  return clear_host();
}

std::vector<pid_t> guest_devices::clear_host() {
  const auto nics = possible_nics(me_, live_);
  detach_nics(me_, nics);
  const auto hanging = me_.blocking([self = me_.ref(), live = live_, links = host_links_of(me_, nics),
                                     volumes = std::exchange(volumes_, {})]() -> outcome<std::vector<pid_t>> {
    return clear_host_after_exit(self, live, links);
  });
  if (!hanging) log().error("Instance {}: Cannot clear the host after its exit: {}", me_.id(), hanging.error().message);
  return hanging.value_or(std::vector<pid_t>{});
}

} // namespace troupe
