#pragma once

#include "actors/records/records.hpp"
#include "net/network_service.hpp"
#include "net/network_setup.hpp"

#include <chrono>

namespace troupe {

/// The cards that a network knows by name, MAC and fixed address: what its host files say, in memory, so that a start
/// need not read them all. Who announces a card that another instance has the same of takes it over, unless that one
/// runs: of an instance and the copy that stands by for it one has the address, whichever it is.
class network_hosts {
public:
  network_hosts() = default;
  network_hosts(const snapshot& records, std::vector<dhcp_host> found);

  /// What is to be written and removed for an announcement, already entered here.
  struct change {
    std::vector<dhcp_host> write; // the announced one first
    std::vector<std::string> remove;
    std::string doubled = {}; // a card with its MAC address, of an instance that runs as well
  };
  /// in_use: an instance that runs has its fixed address.
  outcome<change> announce(const snapshot& records, dhcp_host host);
  /// Adds the addresses that are entered for the NIC `key` to the preferred ones, and those of others to the taken
  /// ones.
  void add_addresses(address_request& into, const std::string& key) const;
  /// The address of that family that is entered for the NIC `key`; empty: none.
  std::string address_of(const std::string& key, int family) const;
  std::string hwaddr_of(const std::string& key) const { return all_.contains(key) ? all_.at(key).host.hwaddr : ""; }
  std::optional<dhcp_host> find(const std::string& key) const {
    return all_.contains(key) ? std::optional{all_.at(key).host} : std::nullopt;
  }
  /// All NICs, each with the key of its instance.
  std::vector<std::pair<std::string, dhcp_host>> all() const;
  /// All cards of an instance (by its key) go.
  std::vector<dhcp_host> forget(const std::string& instance);
  /// The same for one NIC.
  std::vector<dhcp_host> forget_nic(const std::string& key);
  /// Whether an instance that runs has a card with this MAC address.
  bool is_up(const snapshot& records, std::string_view hwaddr) const;

private:
  struct entry {
    dhcp_host host;
    std::string instance;                             // its key
    std::string status = {};                          // the record of when it was announced
    std::chrono::steady_clock::time_point since = {}; // of that
  };
  static bool is_up(const snapshot& records, const entry& card);

  std::map<std::string, entry> all_; // by key
};

/// The static addresses that the instances of this host have on a network, also those that have never started.
std::set<std::string> configured_addresses(const snapshot& records, const network_id& network);

/// Whether the instance of the NIC `key` exists, and has no such device on the network. `or_running`: a device that it
/// still runs with counts too.
bool has_left_network(const snapshot& records, const network_id& network, const std::string& key, bool or_running);

/// The name that an instance has in DNS, so that nobody takes that of another project's instance: what looks like one
/// (NAME--PROJECT) and is in project default ends in its own project's name, too.
std::string settled_name(const snapshot& records, const std::string& instance, const std::string& hostname);

} // namespace troupe
