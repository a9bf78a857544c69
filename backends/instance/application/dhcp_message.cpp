#include "backends/instance/application/dhcp_message.hpp"

#include "runtime/base/text.hpp"

#include <map>

namespace troupe::launch {
namespace {

constexpr size_t ip_header = 20, udp_header = 8, hwaddr_at = 28, cookie_at = 236, message_min = 300;
constexpr uint32_t magic_cookie = 0x63825363, udp = 17, server_port = 67, client_port = 68;

namespace option {
constexpr char pad = 0, netmask = 1, router = 3, nameservers = 6, hostname = 12, domain = 15, mtu = 26, wanted = 50,
               lease_time = 51, type = 53, server = 54, parameters = 55, rapid_commit = 80, search = 119, end = '\xff';
}

std::string bytes_of(size_t value, unsigned size = 4) {
  std::string out;
  while (size-- > 0) out += static_cast<char>(value >> 8 * size);
  return out;
}

uint32_t number_at(std::string_view bytes, size_t at = 0, size_t size = 4) {
  uint32_t out = 0;
  for (unsigned char byte : at + size <= bytes.size() ? bytes.substr(at, size) : "") out = out << 8 | byte;
  return out;
}

std::string as_broadcast(const std::string& message) {
  auto out = bytes_of(0x4500, 2) + bytes_of(ip_header + udp_header + message.size(), 2) + bytes_of(0) +
             bytes_of(64 << 24 | udp << 16) + bytes_of(0) + bytes_of(UINT32_MAX);
  uint32_t sum = 0;
  for (size_t at = 0; at < ip_header; at += 2) sum += number_at(out, at, 2);
  out.replace(10, 2, bytes_of(0xffff - sum % 0xffff, 2));
  return out + bytes_of(client_port << 16 | server_port) + bytes_of((udp_header + message.size()) << 16) + message;
}

std::map<char, std::string> options_in(std::string_view bytes) {
  std::map<char, std::string> out;
  while (bytes.size() >= 2 && bytes[0] != option::end) {
    const size_t size = bytes[0] == option::pad ? 1 : 2 + number_at(bytes, 1, 1);
    if (size > bytes.size()) break;
    if (size > 2) out[bytes[0]] += bytes.substr(2, size - 2);
    bytes.remove_prefix(size);
  }
  return out;
}

/// Names in the compressed form of DNS (RFC 3397). A damaged name ends the list.
std::vector<std::string> domains_in(std::string_view bytes) {
  std::vector<std::string> out;
  for (size_t next = 0; next < bytes.size();) {
    std::vector<std::string_view> labels;
    for (size_t at = next, steps = 0, length = 1; length != 0; ++steps) {
      if (at >= bytes.size() || steps > 127) return out;
      length = number_at(bytes, at, 1);
      const bool is_pointer = length >= 0xc0;
      next = std::max(next, at + (is_pointer ? 2 : 1));
      if (length > 0 && !is_pointer) labels.push_back(bytes.substr(at + 1, length));
      at = is_pointer ? number_at(bytes, at, 2) & 0x3fff : at + 1 + length;
    }
    out.push_back(joined(labels, "."));
  }
  return out;
}

} // namespace

std::string packet_of(const dhcp_query& query) {
  auto message = bytes_of(0x01010600) + bytes_of(query.transaction); // a request on Ethernet
  message.resize(hwaddr_at);
  (message += query.hwaddr).resize(cookie_at);
  message += bytes_of(magic_cookie);
  auto add = [&](char code, const std::string& value) { message += code + bytes_of(value.size(), 1) + value; };
  add(option::type, {static_cast<char>(query.type)});
  if (query.type == dhcp_type::discover) add(option::rapid_commit, "");
  if (query.wanted != 0) add(option::wanted, bytes_of(query.wanted));
  if (query.server != 0) add(option::server, bytes_of(query.server));
  add(option::hostname, query.hostname.substr(0, 63));
  add(option::parameters,
      {option::netmask, option::router, option::nameservers, option::domain, option::mtu, option::search});
  message += option::end;
  message.resize(std::max(message.size(), message_min));
  return as_broadcast(message);
}

std::optional<dhcp_reply> parse_dhcp_reply(std::string_view packet, const dhcp_query& to) {
  const size_t udp_at = size_t{4} * (number_at(packet, 0, 1) & 15);
  const auto message = packet.substr(std::min(udp_at + udp_header, packet.size()));
  if (number_at(packet, 9, 1) != udp || number_at(packet, udp_at + 2, 2) != client_port ||
      number_at(message, cookie_at) != magic_cookie || number_at(message, 4) != to.transaction ||
      !message.substr(hwaddr_at).starts_with(to.hwaddr))
    return std::nullopt;
  auto options = options_in(message.substr(cookie_at + 4));
  dhcp_reply out{static_cast<dhcp_type>(number_at(options[option::type], 0, 1)),
                 number_at(message, 16),
                 number_at(options[option::netmask]),
                 number_at(options[option::router]),
                 number_at(options[option::server]),
                 number_at(options[option::lease_time]),
                 number_at(options[option::mtu], 0, 2)};
  for (size_t at = 0; at + 4 <= options[option::nameservers].size(); at += 4)
    out.nameservers.push_back(number_at(options[option::nameservers], at));
  out.search = domains_in(options[option::search]);
  out.search.insert(out.search.begin(), options[option::domain].substr(0, options[option::domain].find('\0')));
  std::erase_if(out.search, [](auto& name) {
    return name.empty() || lower(name).find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789._-") != name.npos;
  });
  return out;
}

} // namespace troupe::launch
