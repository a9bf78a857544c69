#pragma once

#include "actors/messaging/actor_fibers.hpp"
#include "actors/networks/acl_hits.hpp"
#include "actors/networks/health_checker.hpp"
#include "actors/networks/host_watch.hpp"
#include "actors/networks/name_publisher.hpp"
#include "actors/networks/network_hosts.hpp"
#include "actors/networks/networks.hpp"
#include "actors/networks/repair_loop.hpp"
#include "actors/networks/service_keeper.hpp"
#include "runtime/fiber_mutex.hpp"

namespace troupe {

// The state of a network's actor, for the files that implement it. Its requests run on fibers.

struct driven_network {
  managed_network network;
  const network_driver* driver;
  const network_service* service() const { return driver->service(); }
};
using driven_ptr = std::shared_ptr<const driven_network>;

/// When the host's other firewalls are probed next.
struct firewall_checks {
  bool scheduled = false;
  std::chrono::milliseconds pause{};
  std::chrono::steady_clock::time_point last = {};
  std::string found = {}; // the message of the open warning
};

struct network_data {
  services& with;
  caf::event_based_actor* self;
  network_id id;
  std::shared_ptr<service_keeper> served;
  std::shared_ptr<repair_loop> repairs = {};
  std::shared_ptr<health_checker> health = {};
  std::shared_ptr<name_publisher> names = {};
  std::shared_ptr<acl_hits> hits = {};

  driven_ptr now = {};                               // as it was last applied, or is being applied
  std::shared_ptr<const network_setup> applied = {}; // what a repair restores
  firewall_table rules = {};                         // of that
  bool is_behind = false;                            // the last change has failed, so a repair reads the records
  bool ends_flows_soon = false;
  std::string acl_gap = {}; // what the kernel cannot filter
  int link_index = 0;
  host_watch::interest watched = {};
  host_watch::subscription watch = {};
  std::string damaged_by = {};            // the program that has last changed the network's firewall tables
  std::vector<std::string> resolver = {}; // what systemd-resolved was last given
  firewall_checks foreign = {};

  std::optional<network_hosts> hosts = {};
  fiber_mutex reading_hosts = {};
  std::multiset<std::string> storing = {}; // the keys of port records that the firewall does not have yet

  fiber_mutex changing = {}; // held during work on the host, so that what is removed does not come back
  std::shared_ptr<std::optional<outcome<void>>> next_refresh = {}; // the result of the refresh that waits for that
  actor_fibers fibers{self};

  void warn(const warning_kind& kind, const std::string& message) const {
    message.empty() ? resolve_warning(with, kind, id.project, id.url())
                    : raise_warning(with, kind, id.project, id.url(), message);
  }
};

// network_actor.cpp

/// Applies the network's record, and all that depends on it, after the changes that are under way.
outcome<void> refresh_network(network_data& me);

// network_nics.cpp

/// Returns when `hosts` has been read, or cannot be.
void load_hosts(network_data& me);
/// Returns the NIC with the addresses that it has got.
outcome<dhcp_host> attach(network_data& me, const attach_nic& request);
outcome<void> detach(network_data& me, const std::string& key);
/// Releases the addresses and names of a deleted instance.
void forget(network_data& me, const std::string& instance_key);

} // namespace troupe
