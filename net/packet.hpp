#pragma once

#include "net/cidr.hpp"

#include <netinet/in.h>

namespace troupe {

/// What firewall rules can match of an IP packet.
struct packet {
  cidr source, destination; // bare addresses of one family
  uint8_t protocol = 0;     // IPPROTO_TCP and so on
  uint16_t source_port = 0, destination_port = 0;
  uint8_t icmp_type = 0, icmp_code = 0;

  bool has_ports() const { return protocol == IPPROTO_TCP || protocol == IPPROTO_UDP; }
  bool is_icmp() const { return protocol == IPPROTO_ICMP || protocol == IPPROTO_ICMPV6; }
};

/// The mark of the packets that health checks and the doctor send. ACLs let them pass.
inline constexpr uint32_t probe_mark = 0x174;

/// "tcp", "udp", "icmp4" or "icmp6"; nullopt for any other text.
std::optional<uint8_t> parse_protocol(std::string_view name);
/// One of those names, or the number.
std::string protocol_text(uint8_t protocol);

/// Reads the headers of an IPv4 or IPv6 packet, which may be cut off after them. The bytes are untrusted.
std::optional<packet> parse_packet(std::string_view bytes);
/// An IP packet without payload and with valid checksums. A TCP segment is a SYN.
std::string packet_bytes(const packet& what);

} // namespace troupe
