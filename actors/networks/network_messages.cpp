#include "actors/networks/networks.hpp"

namespace troupe {

announce_host::announce_host(const std::string& network, const dhcp_host& host, bool allocate_ipv4, bool allocate_ipv6)
    : command{[&](mail::AnnounceHost::Builder m) {
        m.setNetwork(network);
        m.setAllocateIpv4(allocate_ipv4);
        m.setAllocateIpv6(allocate_ipv6);
        auto nic = m.initHost();
        nic.setKey(host.key);
        nic.setHwaddr(host.hwaddr);
        nic.setHostname(host.hostname);
        nic.setIpv4(host.ipv4);
        nic.setIpv6(host.ipv6);
      }} {}

dhcp_host announce_host::host() const {
  auto nic = (*this)->getHost();
  return {nic.getKey(), nic.getHwaddr(), nic.getHostname(), nic.getIpv4(), nic.getIpv6()};
}

void encode(mail::Network::Builder into, const managed_network& from) {
  into.setType(from.type);
  into.setName(from.name);
  into.setDirectory(from.dir);
  fill(into.initConfig(count(from.config)), from.config);
}

managed_network decode(mail::Network::Reader from) {
  return {from.getType(), from.getName(), to_map(from.getConfig()), from.getDirectory()};
}

} // namespace troupe
