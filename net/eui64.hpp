#pragma once

#include "net/cidr.hpp"

#include <cstdio>

namespace troupe {

/// The IPv6 address that a NIC with this MAC address derives for itself in a /64 subnet (RFC 4291, appendix A).
inline cidr eui64_address(cidr subnet, const std::string& hwaddr) {
  auto& b = subnet.bytes;
  std::sscanf(hwaddr.c_str(), "%hhx:%hhx:%hhx:%hhx:%hhx:%hhx", &b[8], &b[9], &b[10], &b[13], &b[14], &b[15]);
  b[8] ^= 2;
  b[11] = 0xff;
  b[12] = 0xfe;
  subnet.prefix = subnet.width();
  return subnet;
}

/// The link-local address that the kernel derives from a MAC address.
inline cidr link_local_address(const std::string& hwaddr) {
  return eui64_address({AF_INET6, 64, {0xfe, 0x80}}, hwaddr);
}

} // namespace troupe
