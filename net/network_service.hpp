#pragma once

#include "messages/error.hpp"

#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace troupe {

struct managed_network;

/// A card as a network knows it by name.
struct dhcp_host {
  std::string key;        // INSTANCE.DEVICE, "c1.eth0": letters, digits and "._-:"
  std::string hwaddr;     // empty in a list: what is written of it is damaged; write it again or remove it
  std::string hostname;   // DNS name, one label; wins over what the client calls itself; empty: no name
  std::string ipv4, ipv6; // fixed addresses, usually empty
  std::vector<std::string> aliases = {}; // further DNS names of the fixed IPv4 address
};

enum class lease_kind : uint8_t { dynamic, fixed, gateway };
struct dhcp_lease {
  std::string hostname, hwaddr, address;
  lease_kind kind = lease_kind::dynamic;
};

/// The request for an address that is reserved for one NIC.
struct address_request {
  int family = 0; // AF_INET or AF_INET6
  std::string hwaddr;
  std::vector<std::string> preferred; // addresses that the NIC has already
  std::set<std::string> taken;        // by others, spelled as ip_text does
};

/// Whether the running process sees a change by itself or has to be sent SIGHUP.
enum class dhcp_notice : bool { none, sighup };

/// What gives addresses and names to the cards of a network: a process that outlives the daemon, and its files. Who
/// calls starts the process, watches it and ends it. Calls may block and be repeated.
class network_service {
public:
  virtual ~network_service() = default;

  /// The arguments of the process, which stays in the foreground; what it needs in the network's folder is made. It has
  /// to be started anew when they change, and only then. Empty: this network needs none.
  /// `link_index`: of the interface that the driver has applied. Its name may be another by now.
  virtual outcome<std::vector<std::string>> command(const managed_network& of, int link_index) const = 0;
  /// A file that the caller notes the process in, for the next daemon.
  virtual std::string note(const managed_network& of) const = 0;
  /// Whether it could be started now; in_use: another program has what it needs, and which.
  virtual outcome<void> check_free(const managed_network& of) const = 0;
  /// What its exit code says, as the end of "the reason is …"; empty: nothing.
  virtual std::string_view reason(int exit_code) const noexcept = 0;

  /// The cards that it was told of.
  virtual outcome<std::vector<dhcp_host>> hosts(const managed_network& of) const = 0;
  /// Removes cards, by their keys, and then enters others. Calls for different cards may run at the same time.
  virtual outcome<dhcp_notice> change_hosts(const managed_network& of, const std::vector<std::string>& remove,
                                            const std::vector<dhcp_host>& enter) const = 0;
  /// Whether a card can have this fixed address. unsupported: the network gives out none of that family.
  virtual outcome<void> check_address(const managed_network& of, const std::string& address) const = 0;

  /// Chooses a free address that the NIC will get from DHCP or SLAAC once it is entered with it. Reads no files. Empty:
  /// the network has no subnet of that family. unsupported: it gives out no addresses there; in_use: none is left.
  virtual outcome<std::string> choose_address(const managed_network& of, const address_request& request) const = 0;

  /// The addresses that are given out, the network's own first.
  virtual outcome<std::vector<dhcp_lease>> leases(const managed_network& of) const = 0;
  /// The IPv6 address that a NIC derives by SLAAC, for which there is no lease. Empty: none.
  virtual std::string derived_address(const managed_network&, const std::string& /*hwaddr*/) const { return {}; }
  /// The file that changes with the leases. Empty: none.
  virtual std::string lease_file(const managed_network&) const { return {}; }
  /// The MAC address of who else has a lease for one of the card's fixed addresses; empty: nobody.
  virtual outcome<std::string> lease_holder(const managed_network& of, const dhcp_host& host) const = 0;
  /// Lets go of all leases of a MAC address, while the card is still known. None is fine.
  virtual outcome<void> release(const managed_network& of, const std::string& hwaddr) const = 0;
};

} // namespace troupe
