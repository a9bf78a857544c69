#pragma once

#include "actors/messaging/services.hpp"
#include "net/network_driver.hpp"
#include "net/network_service.hpp"

namespace troupe {

/// Keeps the names and addresses of a network's NICs in table::network_status, if the network has zones, is a fan, or
/// has targets that name an instance. Part of the network's actor.
class name_publisher : public std::enable_shared_from_this<name_publisher> {
public:
  /// Each NIC with the key of its instance.
  using host_list = std::vector<std::pair<std::string, dhcp_host>>;

  name_publisher(services& with, caf::event_based_actor* self, std::function<host_list()> hosts)
      : with_{with}, self_{self}, hosts_{std::move(hosts)} {}

  /// The network has been applied. Starts or ends the watch of its leases.
  void follow(const network_driver& driver, const managed_network& network);
  /// Its NICs have changed.
  void publish(bool confirms_losses = false);
  void stop();

private:
  struct lease_watch;
  void watch_leases();
  void finish(bool has_losses);

  services& with_;
  caf::event_based_actor* self_;
  std::function<host_list()> hosts_;
  const network_service* service_ = nullptr; // null while nothing is published
  managed_network network_;
  std::shared_ptr<lease_watch> watch_;
  bool running_ = false, again_ = false, will_confirm_ = false;
};

} // namespace troupe
