#include "actors/messaging/fiber_requests.hpp"
#include "actors/networks/networks.hpp"
#include "persist/tables.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {

attach_nic::attach_nic(const network_id& network, const dhcp_host& host, const details& more)
    : command{[&](mail::AttachNic::Builder m) {
        m.setProject(network.project);
        m.setNetwork(network.name);
        m.setAllocateIpv4(more.allocate_ipv4);
        m.setAllocateIpv6(more.allocate_ipv6);
        m.setNic(more.nic);
        m.setHostName(more.host_name);
        fill(m.initOptions(count(more.options)), more.options);
        auto nic = m.initHost();
        nic.setKey(host.key);
        nic.setHwaddr(host.hwaddr);
        nic.setHostname(host.hostname);
        nic.setIpv4(host.ipv4);
        nic.setIpv6(host.ipv6);
      }} {}

detach_nic::detach_nic(const network_id& network, const std::string& key, const std::string& nic)
    : command{[&](mail::DetachNic::Builder m) {
        m.setNic(nic);
        m.setProject(network.project);
        m.setNetwork(network.name);
        m.setKey(key);
      }} {}

saga_step refresh_step(const record_key& changed) {
  return typed_step<mail::NetworkRefreshStep>("network.refresh", [&](auto args) {
    args.setTable(row_of(changed.first).name);
    args.setKey(changed.second);
  });
}

void announce_status(caf::event_based_actor* self, const services& with, const std::string& key) {
  const step_act refresh{make_uuid_v7(), internal_header(), refresh_step({table::network_status, key})};
  request_and_ignore(self, with.find(role::networks), refresh); // what fails raises its own warning
}

dhcp_host attach_nic::host() const {
  auto nic = (*this)->getHost();
  return {nic.getKey(),  nic.getHwaddr(), nic.getHostname(),
          nic.getIpv4(), nic.getIpv6(),   words_of(get(to_map((*this)->getOptions()), "dns.aliases"))};
}

void encode(mail::Network::Builder into, const managed_network& from) {
  into.setType(from.type);
  into.setName(from.name);
  into.setProject(from.project);
  into.setMember(from.member);
  into.setDirectory(from.dir);
  fill(into.initConfig(count(from.config)), from.config);
}

managed_network decode(mail::Network::Reader from) {
  return {from.getType(),      from.getName(),    to_map(from.getConfig()),
          from.getDirectory(), from.getProject(), from.getMember()};
}

} // namespace troupe
