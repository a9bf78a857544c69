#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

// A client's side of DHCP (RFC 2131), as whole IPv4 packets. Addresses are in the host's byte order.
namespace troupe::launch {

enum class dhcp_type : uint8_t { discover = 1, offer = 2, request = 3, ack = 5, nak = 6 };

struct dhcp_query {
  dhcp_type type = dhcp_type::discover;
  uint32_t transaction = 0;
  std::string hwaddr, hostname;
  uint32_t wanted = 0, server = 0; // 0: none
};

struct dhcp_reply {
  dhcp_type type = dhcp_type::nak;
  uint32_t address = 0, netmask = 0, router = 0, server = 0, seconds = 0, mtu = 0;
  std::vector<uint32_t> nameservers;
  std::vector<std::string> search;
};

std::string packet_of(const dhcp_query& query);
/// nullopt: the packet is no reply to that query.
std::optional<dhcp_reply> parse_dhcp_reply(std::string_view packet, const dhcp_query& to);

} // namespace troupe::launch
