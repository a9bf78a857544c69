#include "backends/web/public_address.hpp"

#include <algorithm>
#include <array>
#include <cstring>
#include <ifaddrs.h>
#include <netinet/in.h>
#include <optional>
#include <span>

namespace troupe {
namespace {

using v4 = std::array<uint8_t, 4>;
using v6 = std::array<uint8_t, 16>;

struct v4_range {
  v4 begin;
  unsigned bits;
};
// IANA's special-purpose ranges that are not global, and multicast.
constexpr v4_range closed_v4[] = {
    {{0, 0, 0, 0}, 8},      {{10, 0, 0, 0}, 8},     {{100, 64, 0, 0}, 10}, {{127, 0, 0, 0}, 8},
    {{169, 254, 0, 0}, 16}, {{172, 16, 0, 0}, 12},  {{192, 0, 0, 0}, 24},  {{192, 0, 2, 0}, 24},
    {{192, 88, 99, 0}, 24}, {{192, 168, 0, 0}, 16}, {{198, 18, 0, 0}, 15}, {{198, 51, 100, 0}, 24},
    {{203, 0, 113, 0}, 24}, {{224, 0, 0, 0}, 3},
};

struct v6_range {
  v6 begin;
  unsigned bits;
};
// Within 2000::/3, where all global addresses are: protocol assignments (Teredo), documentation, 6to4.
constexpr v6_range closed_v6[] = {
    {{0x20, 0x01}, 23}, {{0x20, 0x01, 0x0d, 0xb8}, 32}, {{0x20, 0x02}, 16}, {{0x3f, 0xff}, 20}};
// These end with an IPv4 address, which counts: as sockets show one, and as translators take it (RFC 6052).
constexpr v6_range with_v4[] = {{{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff}, 96}, {{0x00, 0x64, 0xff, 0x9b}, 96}};

std::optional<v6> v6_of(const sockaddr* address) {
  if (address->sa_family != AF_INET6) return std::nullopt;
  v6 out{};
  std::memcpy(out.data(), &reinterpret_cast<const sockaddr_in6*>(address)->sin6_addr, out.size());
  return out;
}

bool is_in(std::span<const uint8_t> address, std::span<const uint8_t> begin, unsigned bits) {
  auto whole = bits / 8, rest = bits % 8;
  if (!std::equal(begin.begin(), begin.begin() + whole, address.begin())) return false;
  return rest == 0 || (address[whole] ^ begin[whole]) >> (8 - rest) == 0;
}

bool is_open(const v4& address) {
  return std::none_of(std::begin(closed_v4), std::end(closed_v4),
                      [&](auto& range) { return is_in(address, range.begin, range.bits); });
}

bool is_open(const v6& address) {
  return (address[0] & 0xe0) == 0x20 && std::none_of(std::begin(closed_v6), std::end(closed_v6), [&](auto& range) {
           return is_in(address, range.begin, range.bits);
         });
}

std::optional<v4> v4_of(const sockaddr* address) {
  v4 out{};
  if (address->sa_family == AF_INET) {
    std::memcpy(out.data(), &reinterpret_cast<const sockaddr_in*>(address)->sin_addr, out.size());
    return out;
  }
  auto six = v6_of(address);
  if (!six || std::none_of(std::begin(with_v4), std::end(with_v4),
                           [&](auto& range) { return is_in(*six, range.begin, range.bits); }))
    return std::nullopt;
  std::copy_n(six->end() - 4, 4, out.begin());
  return out;
}

// A service of this host may know its callers by their address: the host itself is nobody from outside.
bool is_ours(const sockaddr* address) {
  ifaddrs* all = nullptr;
  if (getifaddrs(&all) != 0) return true;
  bool found = false;
  for (auto* each = all; each && !found; each = each->ifa_next)
    found = each->ifa_addr &&
            (v4_of(address) ? v4_of(each->ifa_addr) == v4_of(address) : v6_of(each->ifa_addr) == v6_of(address));
  freeifaddrs(all);
  return found;
}

} // namespace

bool is_public_address(const sockaddr* address) {
  auto four = v4_of(address);
  auto six = v6_of(address);
  bool open = four ? is_open(*four) : six && is_open(*six);
  return open && !is_ours(address);
}

} // namespace troupe
