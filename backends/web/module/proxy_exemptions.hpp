#pragma once

#include "runtime/base/text.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <cctype>
#include <charconv>
#include <string>
#include <string_view>

namespace troupe {
namespace proxy_rules {

/// Lower case, without a port, the brackets of an IPv6 address, and dots at either end.
inline std::string bare_host(std::string_view host) {
  if (host.starts_with('['))
    host = host.substr(1, host.find(']') - 1);
  else if (host.find(':') == host.rfind(':'))
    host = host.substr(0, host.find(':'));
  if (host.starts_with('.')) host.remove_prefix(1);
  if (host.ends_with('.')) host.remove_suffix(1);
  return lower(host);
}

/// The 4 or 16 bytes of an IP address; empty for anything else.
inline std::string address_bytes(const std::string& text) {
  char bytes[sizeof(in6_addr)];
  if (inet_pton(AF_INET, text.c_str(), bytes) == 1) return {bytes, sizeof(in_addr)};
  if (inet_pton(AF_INET6, text.c_str(), bytes) == 1) return {bytes, sizeof(in6_addr)};
  return {};
}

/// `subnet` is "10.0.0.0/8" or a single address.
inline bool is_in_subnet(const std::string& address, std::string_view subnet) {
  auto slash = subnet.find('/');
  auto first = address_bytes(bare_host(subnet.substr(0, slash)));
  size_t bits = first.size() * 8;
  if (slash != subnet.npos) {
    auto* end = subnet.data() + subnet.size();
    if (std::from_chars(subnet.data() + slash + 1, end, bits).ptr != end) return false;
  }
  if (first.size() != address.size() || bits > first.size() * 8) return false;
  for (size_t at = 0; at < bits; ++at)
    if (((first[at / 8] ^ address[at / 8]) & (0x80 >> (at % 8))) != 0) return false;
  return true;
}

inline bool is_in_domain(const std::string& host, const std::string& domain) {
  return !domain.empty() && (host == domain || host.ends_with('.' + domain));
}

} // namespace proxy_rules

/// Whether the host of a URL is reached without a proxy: it is loopback, or an entry of `exemptions` covers it. Entries
/// are separated by commas or spaces. As in LXD, the port of an entry is ignored.
inline bool is_exempt_from_proxy(std::string_view url_host, const std::string& exemptions) {
  auto host = proxy_rules::bare_host(url_host);
  if (host == "localhost") return true;
  auto address = proxy_rules::address_bytes(host);
  auto all = "127.0.0.0/8,::1,::ffff:127.0.0.0/104," + exemptions;
  for (size_t at = 0, end = 0; at < all.size(); at = end + 1) {
    end = std::min(all.find_first_of(", \t", at), all.size());
    auto entry = std::string_view{all}.substr(at, end - at);
    if (entry == "*" || (address.empty() ? proxy_rules::is_in_domain(host, proxy_rules::bare_host(entry))
                                         : proxy_rules::is_in_subnet(address, entry)))
      return true;
  }
  return false;
}

} // namespace troupe
