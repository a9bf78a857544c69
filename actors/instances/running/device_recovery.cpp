#include "actors/instances/actor/instance_actor.hpp"
#include "actors/instances/host_power.hpp"
#include "actors/instances/live_config.hpp"
#include "actors/instances/running/guest_devices.hpp"
#include "actors/instances/running/network_repair.hpp"
#include "actors/records/network_records.hpp"

// The devices of a guest after a restart of the daemon, after a reboot from inside, and after the end of a helper.

namespace troupe {
namespace {

constexpr std::chrono::seconds helper_restart_pause{1}, closed_pool_pause{1};

/// Returns whether the cause is a pool that is not open yet. Any other is logged.
bool is_due_to_closed_pool(const instance& me, const error& cause) {
  if (cause.code == fault::unavailable || cause.code == fault::wrong_state) return true;
  log().error("Instance {}: {}", me.id(), cause.message);
  return false;
}

} // namespace

void guest_devices::load(const status_record& stored) {
  const auto status = stored.view();
  const auto spec = me_.spec();
  // During a start, the status still has the devices of the last one. An early release has recorded none.
  if (spec && (status->getState() == instance_state::STARTING || !status->hasBooted())) {
    const auto records = me_.services.db.read();
    live_ = live_part(with_ports(records, expand(records, *spec->view())));
    booted_ = live_.devices;
  } else {
    live_ = {to_map(status->getConfig()), to_map(status->getDevices())};
    booted_ = to_map(status->getBooted());
  }
  process_ = live_process_of(me_, live_);
  is_loaded_ = true;
}

void guest_devices::adopt() {
  network_repair_->follow_devices();
  for (const auto& [name, device] : live_.devices)
    if (has_forwarder(device)) in_background([this, name] { restart_helper(name); });
  start_hotplug();
}

// ---- volumes

void guest_devices::start_reacquiring_volumes() {
  if (me_.spec()) in_background([this] { reacquire_volumes(); });
}

// A change of the devices may acquire or detach volumes during each wait.
void guest_devices::reacquire_volumes() {
  auto disks = live_.devices;
  std::erase_if(disks,
                [this](const auto& disk) { return !is_attached_by_daemon(disk.second) || volumes_.find(disk.second); });

  const auto root = me_.mount_root(me_.pool());
  bool awaits_pool = !root && is_due_to_closed_pool(me_, root.error());
  if (root && !is_released_ && volumes_.root.path.empty()) volumes_.root = *root;

  for (const auto& [name, device] : disks) {
    const auto volume =
        me_.blocking([&, self = me_.ref()] { return reacquire_disk(self.services, self.project, device); });
    if (!volume && is_due_to_closed_pool(me_, volume.error())) awaits_pool = true;
    const bool is_still_attached = !is_released_ && std::ranges::any_of(live_.devices, [&](const auto& live) {
      return instance_volumes::key_of(live.second) == instance_volumes::key_of(device);
    });
    if (volume && is_still_attached) volumes_.disks.emplace(instance_volumes::key_of(device), *volume);
  }
  if (!awaits_pool || is_released_) return;

  me_.fibers.start_after(closed_pool_pause, [this, alive = shared_from_this()] {
    me_.services.ready->wait_until([this] { return is_released_ || has_available_pools(me_.services, me_.id()); });
    if (!is_released_) start_reacquiring_volumes();
  });
}

// ---- a reboot from inside

void guest_devices::restore_after_reboot() {
  const auto locked = changing_.lock();
  if (is_released_) return;
  const auto wanted = live_;
  process_ = live_process_of(me_, live_);
  live_.devices = booted_;
  if (live_.config.contains(late_guest_api_key)) live_.config[guest_api_key] = "false"; // that mount is gone
  network_repair_->stop();
  helper_timers_.abandon();
  helpers_.clear(); // they have ended with the former init

  auto helpers = me_.inside_guest(
      [&services = me_.services, boot = describe_change(live_)] { return complete_host(services, boot); });
  if (is_released_) return;
  if (helpers)
    helpers_ = std::move(*helpers);
  else
    warn_not_applied(me_, "Cannot set it up after its reboot", helpers.error());

  const auto applied = apply(wanted, {});
  if (is_released_) return;
  if (!applied) warn_not_applied(me_, "Cannot restore its devices after its reboot", applied.error());
  note_change();
  me_.status.commit();
}

// ---- helper processes

std::function<void(const std::string&)> guest_devices::helper_restarter() {
  return helper_timers_.callback<const std::string&>([this](const std::string& device) {
    pause_for(helper_restart_pause);
    in_background([this, device] { restart_helper(device); });
  });
}

// It holds the lock, because a change of the devices must see the new process, or it would leave that running.
void guest_devices::restart_helper(const std::string& device) {
  const auto locked = changing_.lock();
  if (is_released_ || !live_.devices.contains(device) || !has_forwarder(live_.devices.at(device))) return;

  // A process that cannot listen both fails its start and ends, which must cause only one further attempt.
  const auto retry = [restart = helper_restarter(), device, is_due = std::make_shared<std::atomic<bool>>()] {
    if (!is_due->exchange(true)) restart(device);
  };
  auto helper = me_.inside_guest([&services = me_.services, process = process_, live = live_, device, retry] {
    return start_forwarder(services, process, live, device, retry);
  });
  if (is_released_) return;
  if (helper) return void(helpers_[device] = std::move(*helper));
  warn_not_applied(me_, "Cannot restart device " + device, helper.error());
  retry();
}

} // namespace troupe
