#pragma once

#include "backends/instance/application/dhcp_message.hpp"
#include "messages/error.hpp"
#include "messages/unique_fd.hpp"

#include <chrono>

namespace troupe::launch {

/// The IPv4 address and the default route of one interface. Calls block.
class dhcp_client {
public:
  /// Of several default routes, that with the lowest `metric` is used.
  dhcp_client(std::string nic, std::string hostname, short metric);
  /// Gets a lease or renews it, and configures the interface.
  outcome<dhcp_reply> acquire(std::chrono::seconds patience);
  /// Renews the lease for as long as the interface exists, and whenever a link changes.
  void keep();
  unsigned index() const { return index_; }

private:
  using clock = std::chrono::steady_clock;
  outcome<void> open_socket();
  std::optional<dhcp_reply> ask(std::chrono::milliseconds patience) const;
  outcome<void> configure(const dhcp_reply& lease) const;

  std::string nic_;
  unsigned index_;
  short metric_;
  unique_fd socket_;
  dhcp_query query_;
  dhcp_reply lease_;
  clock::time_point expires_at_;
};

/// A socket that gets a message for each change of a link.
unique_fd watch_links();
std::string address_text(uint32_t address);

} // namespace troupe::launch
