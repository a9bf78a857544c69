#pragma once

#include "messages/config_key.hpp"
#include "messages/network_forward.capnp.h"
#include "net/firewall/conntrack.hpp"
#include "net/ranges.hpp"

#include <chrono>
#include <functional>

namespace troupe {

struct port_target {
  std::string backend; // its name in a load balancer
  cidr address;
  port_list ports; // none: the listen port; one: for all listen ports; else one for each
  bool offline = false;
  std::string instance = {}; // NAME or PROJECT/NAME, if that was given instead of an address

  /// False while the address of its instance is not known. It is `offline` then.
  bool has_address() const { return instance.empty() || address.bytes != cidr{}.bytes; }
};

struct listen_ports {
  uint8_t protocol = 0;
  port_list ports;
  std::vector<port_target> targets; // they take turns

  /// The port of the target for the listen port at that position.
  uint16_t target_port(const port_target& target, size_t position) const;
  /// "tcp 10.0.0.2 80": the first port of the target, which its health check uses.
  std::string health_key(const port_target& target) const;
};

struct health_check {
  std::chrono::seconds interval, timeout;
  int failure_count, success_count;
  bool operator==(const health_check&) const = default;
};

/// A network forward or a load balancer: an address whose packets go to instances.
struct address_listener {
  cidr address;
  std::vector<listen_ports> ports = {};
  std::optional<cidr> default_target = {};
  std::optional<health_check> check = {};
  std::string default_instance = {};

  /// Those of all ports, and then the default target.
  std::vector<port_target> targets() const;
  /// Gives the targets that name an instance its address.
  void resolve(const std::function<std::optional<cidr>(const std::string& instance)>& address_of);

  /// Whether any packet can reach a target.
  bool has_live_target() const;
  /// Whether a new connection could get the translation that this flow has.
  bool translates(const tracked_flow& flow) const;
  /// Whether it would translate a new connection with this first packet.
  bool accepts(const packet& first) const;
};

std::span<const config_key> forward_keys();
std::span<const config_key> load_balancer_keys();

// These validate all that does not depend on the network.
outcome<address_listener> parse_forward(schema::NetworkForward::Reader forward);
outcome<address_listener> parse_load_balancer(schema::NetworkLoadBalancer::Reader balancer);

/// The chains that translate the destinations. `overlay`: the interface to the other members of a fan, if any.
/// `subnets`: of the bridge.
/// `of_peers` are translated only for the clients on `bridge`.
std::string listener_chains(const std::vector<address_listener>& listeners, const std::string& overlay,
                            const address_list& subnets, const std::vector<address_listener>& of_peers,
                            const std::string& bridge);

} // namespace troupe
