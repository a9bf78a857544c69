#pragma once

#include "actors/messaging/serial_task.hpp"
#include "net/network_driver.hpp"
#include "net/network_service.hpp"

namespace troupe {

/// Keeps the names and addresses of a network's NICs in table::network_status, if the network has zones, is a fan, or
/// has targets that name an instance. Part of the network's actor.
class name_publisher {
public:
  /// Each NIC with the key of its instance.
  using host_list = std::vector<std::pair<std::string, dhcp_host>>;

  name_publisher(services& with, caf::event_based_actor* self, std::function<host_list()> hosts)
      : with_{with}, hosts_{std::move(hosts)}, updates_{self, [this] { update(); }}, fibers_{self} {}

  /// The network has been applied. Starts or ends the watch of its leases.
  void follow(const network_driver& driver, const managed_network& network);
  /// Its NICs have changed.
  void publish() { updates_.request(); }
  void stop();

private:
  struct lease_watch;
  void watch_leases();
  void update();
  outcome<bool> store_changes(bool confirms_losses);

  services& with_;
  std::function<host_list()> hosts_;
  const network_service* service_ = nullptr; // null while nothing is published
  managed_network network_;
  std::shared_ptr<lease_watch> watch_;
  enum class confirmation : uint8_t { none, scheduled, due } confirmation_ = confirmation::none;
  serial_task updates_;
  actor_fibers fibers_;
};

} // namespace troupe
