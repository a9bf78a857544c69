#pragma once

#include "actors/projects/ovn_nics.hpp"

#include <set>

namespace troupe {

/// Changes the port records of one network, with their addresses. It reads one view, which must outlive it, and all
/// its changes are one commit. A call that fails changes nothing.
class port_planner {
public:
  port_planner(const snapshot& records, managed_network network);

  const ovn_ports& ports() const { return ports_; }

  /// The NIC is about to be created at `place`. It takes its static addresses, routes and MAC address from stopped
  /// instances that have the same. If the instance runs on another member, this is a live migration.
  outcome<void> attach(const std::string& nic, ovn_port wanted, const ovn_port::place& place);
  /// The NIC no longer exists on that member. It keeps its addresses.
  void detach(const std::string& nic, member_id member);
  /// Holds the addresses for a NIC of a stopped instance, as far as they are free.
  void reserve(const std::string& nic, ovn_port wanted);
  void remove(const std::string& nic) { set(nic, std::nullopt); }
  /// After a change of the network: replaces the addresses that no longer fit.
  void refit();

  /// Adds the writes with their conditions, and raises the revision if there are any or `always`. Returns the revision.
  uint64_t finish(batch& into, bool always = false) const;

private:
  using address_bytes = std::pair<int, std::array<uint8_t, 16>>;
  void set(const std::string& nic, std::optional<ovn_port> port);
  /// The NIC that has it, unless that is `except`.
  std::string holder_of(const cidr& address, const std::string& except) const;
  std::optional<cidr> fixed_address(const ovn_port& port, const ovn_family& of) const;
  outcome<std::optional<cidr>> choose_address(const std::string& nic, const ovn_port& port, const ovn_family& of,
                                              const std::vector<cidr>& preferred) const;
  /// The other NICs that have something that the port asks for, each with what that is.
  config_map rivals_of(const std::string& nic, const ovn_port& port) const;
  outcome<void> check_external_routes(const std::string& nic, const ovn_port& port, const config_map& rivals);
  outcome<void> take(const std::string& nic, ovn_port port, bool displaces);

  const snapshot& records_;
  managed_network network_;
  std::vector<ovn_family> families_;
  std::vector<cidr> reserved_;
  ovn_ports ports_;
  std::map<address_bytes, std::string> holders_;
  std::set<std::string> touched_;
  bool claims_on_uplink_ = false;
};

} // namespace troupe
