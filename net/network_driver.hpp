#pragma once

#include "net/doctor/finding.hpp"
#include "net/firewall/tables.hpp"
#include "net/network_keys.hpp"
#include "net/network_setup.hpp"

#include <optional>
#include <span>
#include <string>

namespace troupe {

class network_service;
struct dhcp_host;

struct network_traits {
  std::string_view type;   // "bridge"
  bool makes_link = false; // the host gets a link of the network's name
  bool has_rules = false;  // it has nftables tables for ACLs, forwards and load balancers
  bool exclusive = false;  // it has one NIC at a time
  bool is_logical = false; // it exists in OVN, and not on the host. Any project can have it

  bool supports_acls_and_listeners() const { return has_rules || is_logical; }
};

/// One kind of managed network. Calls may block, come from any thread and be repeated; nothing is kept between them.
class network_driver {
public:
  virtual ~network_driver() = default;
  virtual network_traits traits() const noexcept = 0;
  virtual const network_keys& keys() const noexcept = 0;

  /// The config that `wanted` gets: checked against itself and the host, with what it leaves to us filled in. Changes
  /// nothing. `before`: as it was until now; null: it is new.
  virtual outcome<config_map> complete(const managed_network& wanted, const managed_network* before,
                                       std::span<const managed_network> others) const = 0;
  /// Whether two networks can be there together. Asked again when the change is committed, so it reads nothing of the
  /// host. in_use: the other one has what this one wants.
  virtual outcome<void> check_beside(const managed_network&, const managed_network& /*other*/) const { return {}; }

  /// The network's own nftables tables. They are written before `apply` runs.
  virtual outcome<firewall_table> firewall(const network_setup&) const { return {}; }
  /// Compares the host with the setup, and applies only the difference.
  virtual outcome<network_applied> apply(const network_setup&) const { return {}; }
  /// Undoes `apply`, but leaves the network's directory. The config may be lost by then.
  virtual outcome<void> remove(const managed_network&) const { return {}; }
  /// The host interfaces whose changes call for another `apply`.
  virtual std::vector<std::string> watched_links(const managed_network& it) const { return {link(it)}; }
  /// An interface has become a port of the network's link. Called only if the network has listeners.
  virtual outcome<void> port_added(const network_setup&, const std::string& /*port*/) const { return {}; }

  /// Prepares the network for a NIC that is about to be created. An error fails the start or the hot-plug.
  virtual outcome<void> attach(const managed_network&, const dhcp_host&) const { return {}; }
  /// The NIC with this key no longer exists on the host. It may never have been attached.
  virtual outcome<void> detach(const managed_network&, const std::string& /*key*/) const { return {}; }

  /// The checks of `troupe network doctor`. `table`: the name of its firewall tables.
  virtual finding_list diagnose(const network_setup&, const std::string& /*table*/) const { return {}; }
  /// The check that runs whenever another program changes the host's firewall.
  virtual outcome<finding> check_firewalls(const network_setup&) const { return finding{}; }

  /// The addresses of the network's instances, on all cluster members.
  virtual std::vector<cidr> subnets(const managed_network&) const { return {}; }
  /// The host's own addresses on the network, with their prefix lengths.
  virtual std::vector<cidr> gateways(const managed_network&) const { return {}; }
  /// The host's link that shows its state: its own, or what it lies on.
  virtual std::string link(const managed_network&) const = 0;
  /// A port for a card: the options of a nic device that the network decides, with those that it leaves unset. A card
  /// on it cannot say them itself. Empty: the card is on a bridge of the network's name.
  virtual config_map port(const managed_network&) const { return {}; }
  /// What gives addresses and names there; null: nobody does.
  virtual const network_service* service() const noexcept { return nullptr; }
};

/// The drivers, one for each kind: see network_drivers.cpp.
std::span<const network_driver* const> network_drivers();
/// Null: there is no such kind.
const network_driver* find_network_driver(std::string_view type);

} // namespace troupe
