#include "actors/instances/actor/instance_actor.hpp"
#include "actors/instances/running/guest_devices.hpp"
#include "actors/messaging/warnings.hpp"

// Devices that stand for whatever matches them on the host, such as usb and unix-hotplug, follow the host's nodes.

namespace troupe {
namespace {

constexpr warning_kind nodes_not_watched{"Host devices are not watched", schema::Warning::Severity::MODERATE};

void add_node_events(instance& me, const expansion& having, const expansion& lacking, std::string_view action) {
  for (const auto& [name, device] : having.devices) {
    const auto others = remembered_nodes(name, device_in(lacking, name));
    for (const auto& node : remembered_nodes(name, device))
      if (!std::ranges::contains(others, node.path, &node_plan::path))
        me.status.add_event(me.event(action, {{"device", name}, {"path", node.path}}));
  }
}

} // namespace

void guest_devices::watch_optional_nodes() {
  auto paths = optional_node_paths(live_.devices);
  if (paths.empty()) return node_watch_.reset();
  if (node_watch_ && node_watch_->paths() == paths) return;

  const auto notify = [actor = handle_of(me_.actor)] { post(actor, host_changed{}); };
  auto watch = path_watch::start(me_.services.io, std::move(paths), notify);
  if (!watch)
    return me_.raise_warning(nodes_not_watched,
                             "Devices with required=false are not hot-plugged: " + watch.error().message);
  me_.resolve_warning(nodes_not_watched);
  node_watch_ = std::move(*watch);
  notify(); // a node may have appeared before the watch began
}

void guest_devices::start_hotplug() {
  const bool follows_host = std::ranges::any_of(live_.devices, [](const auto& one) { return is_found(one.second); });
  if (follows_host || changing_.is_locked()) in_background([this] { hotplug(); });
}

void guest_devices::hotplug() {
  const auto locked = changing_.lock();
  if (is_released_) return;
  watch_optional_nodes();
  if (std::ranges::none_of(live_.devices, [](const auto& one) { return is_found(one.second); })) return;

  const auto before = live_;
  const auto applied = apply(live_, {});
  if (is_released_ || (!applied && applied.error().code == fault::wrong_state)) return; // the guest has just exited
  if (!applied) return warn_not_applied(me_, "Cannot hot-plug a host device", applied.error());
  if (before.devices == live_.devices) return;
  add_node_events(me_, before, live_, "instance-device-unplugged");
  add_node_events(me_, live_, before, "instance-device-plugged");
  me_.status.commit();
}

} // namespace troupe
