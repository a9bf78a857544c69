#include "net/packet.hpp"

#include <algorithm>

namespace troupe {
namespace {

constexpr std::pair<std::string_view, uint8_t> protocol_names[] = {
    {"tcp", IPPROTO_TCP}, {"udp", IPPROTO_UDP}, {"icmp4", IPPROTO_ICMP}, {"icmp6", IPPROTO_ICMPV6}};

uint8_t byte_at(std::string_view bytes, size_t at) { return static_cast<uint8_t>(bytes[at]); }
uint16_t word_at(std::string_view bytes, size_t at) {
  return static_cast<uint16_t>(byte_at(bytes, at) << 8 | byte_at(bytes, at + 1));
}

cidr address_at(std::string_view bytes, size_t at, int family) {
  cidr out{family};
  out.prefix = out.width();
  std::ranges::copy(bytes.substr(at, out.width() / 8), out.bytes.begin());
  return out;
}

std::string word_bytes(size_t word) { return {static_cast<char>(word >> 8), static_cast<char>(word)}; }
std::string address_bytes(const cidr& address) {
  return {address.bytes.begin(), address.bytes.begin() + address.width() / 8};
}

// RFC 1071, of an even number of bytes.
std::string internet_checksum(std::string_view bytes) {
  uint32_t sum = 0;
  for (size_t at = 0; at < bytes.size(); at += 2) sum += word_at(bytes, at);
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >> 16);
  return word_bytes(sum == 0xffff ? sum : ~sum & 0xffff);
}

std::string transport_header(const packet& what) {
  auto out = what.is_icmp() ? word_bytes(size_t{what.icmp_type} << 8 | what.icmp_code) + word_bytes(0)
                            : word_bytes(what.source_port) + word_bytes(what.destination_port);
  bool tcp = what.protocol == IPPROTO_TCP;
  out.resize(tcp ? 20 : 8);
  if (tcp) out.replace(12, 4, word_bytes(0x5002) + word_bytes(1024)); // header length, SYN and window
  if (what.protocol == IPPROTO_UDP) out.replace(4, 2, word_bytes(out.size()));
  auto pseudo_header =
      address_bytes(what.source) + address_bytes(what.destination) + word_bytes(what.protocol) + word_bytes(out.size());
  auto checksum = internet_checksum(what.protocol == IPPROTO_ICMP ? out : pseudo_header + out);
  return out.replace(tcp ? 16 : what.is_icmp() ? 2 : 6, 2, checksum);
}

} // namespace

std::optional<uint8_t> parse_protocol(std::string_view name) {
  for (auto [word, number] : protocol_names)
    if (word == name) return number;
  return std::nullopt;
}

std::string protocol_text(uint8_t protocol) {
  for (auto [word, number] : protocol_names)
    if (number == protocol) return std::string{word};
  return std::to_string(protocol);
}

std::optional<packet> parse_packet(std::string_view bytes) {
  if (bytes.size() < 20) return std::nullopt;
  packet out;
  size_t at = 40;
  if (byte_at(bytes, 0) >> 4 == 4) {
    out = {address_at(bytes, 12, AF_INET), address_at(bytes, 16, AF_INET), byte_at(bytes, 9)};
    at = size_t{4} * (byte_at(bytes, 0) & 0xf);
  } else if (byte_at(bytes, 0) >> 4 == 6 && bytes.size() >= at) {
    out = {address_at(bytes, 8, AF_INET6), address_at(bytes, 24, AF_INET6), byte_at(bytes, 6)};
    auto is_extension = [](int next) {
      return next == IPPROTO_HOPOPTS || next == IPPROTO_ROUTING || next == IPPROTO_DSTOPTS;
    };
    for (; is_extension(out.protocol) && at + 2 <= bytes.size(); at += size_t{8} * (byte_at(bytes, at + 1) + 1))
      out.protocol = byte_at(bytes, at);
  } else {
    return std::nullopt;
  }
  if (at + 4 > bytes.size()) return out;
  if (out.has_ports()) {
    out.source_port = word_at(bytes, at);
    out.destination_port = word_at(bytes, at + 2);
  } else if (out.is_icmp()) {
    out.icmp_type = byte_at(bytes, at);
    out.icmp_code = byte_at(bytes, at + 1);
  }
  return out;
}

std::string packet_bytes(const packet& what) {
  constexpr size_t hops = 64;
  auto transport = transport_header(what), addresses = address_bytes(what.source) + address_bytes(what.destination);
  if (what.source.family == AF_INET6)
    return word_bytes(0x6000) + word_bytes(0) + word_bytes(transport.size()) +
           word_bytes(size_t{what.protocol} << 8 | hops) + addresses + transport;
  auto header = word_bytes(0x4500) + word_bytes(20 + transport.size()) + word_bytes(0) + word_bytes(0) +
                word_bytes(hops << 8 | what.protocol) + word_bytes(0) + addresses;
  return header.replace(10, 2, internet_checksum(header)) + transport;
}

} // namespace troupe
