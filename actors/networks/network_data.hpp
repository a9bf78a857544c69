#pragma once

#include "actors/networks/acl_hits.hpp"
#include "actors/networks/health_checker.hpp"
#include "actors/networks/host_watch.hpp"
#include "actors/networks/name_publisher.hpp"
#include "actors/networks/network_hosts.hpp"
#include "actors/networks/networks.hpp"
#include "actors/networks/repair_loop.hpp"
#include "actors/networks/service_keeper.hpp"

#include <deque>

namespace troupe {

// The state of a network's actor, for the files that implement it.

struct driven_network {
  managed_network network;
  const network_driver* driver;
  const network_service* service() const { return driver->service(); }
};
using driven_ptr = std::shared_ptr<const driven_network>;
using when_done = std::function<void(const outcome<void>&)>;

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
  std::vector<std::function<void()>> when_read = {}; // `hosts`
  std::multiset<std::string> storing = {};           // the keys of port records that the firewall does not have yet
  bool changing = false;
  std::deque<std::function<void()>> changes = {}; // that wait
  std::vector<when_done> when_refreshed = {};     // by a refresh that is among them

  void warn(const warning_kind& kind, const std::string& message) const {
    message.empty() ? resolve_warning(with, kind, id.project, id.url())
                    : raise_warning(with, kind, id.project, id.url(), message);
  }
};
using network_ptr = std::shared_ptr<network_data>;

// network_actor.cpp

/// Applies the network's record, and all that depends on it, after the changes that are under way.
void refresh_network(const network_ptr& me, when_done then);

// network_nics.cpp

/// Runs `then` when `hosts` has been read, or cannot be.
void with_hosts(const network_ptr& me, std::function<void()> then);
void attach(const network_ptr& me, const attach_nic& request, const reply_promise<host_addresses_reply>& promise);
void detach(const network_ptr& me, const std::string& key, const when_done& then);
void forget(const network_ptr& me, const forget_host& request, const reply_promise<void>& promise);

} // namespace troupe
