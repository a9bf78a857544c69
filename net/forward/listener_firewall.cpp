#include "net/firewall/nft_text.hpp"
#include "net/forward/listener.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

std::string translation(const listen_ports& entry, const port_target& target) {
  auto to = "dnat " + nft_family(target.address.family), address = ip_text(target.address);
  auto count = count_ports(target.ports);
  if (count == 0 || target.ports == entry.ports) return to + " to " + address;
  if (count == 1)
    return to + " to " + (target.address.family == AF_INET ? address : '[' + address + ']') + ':' +
           std::to_string(target.ports[0].first);
  std::vector<std::string> map;
  for (size_t i = 0; i < count; ++i)
    map.push_back(std::to_string(port_at(entry.ports, i)) + " : " + address + " . " +
                  std::to_string(entry.target_port(target, i)));
  return to + " addr . port to " + protocol_text(entry.protocol) + " dport map { " + joined(map, ", ") + " }";
}

// Of N targets, the first takes every Nth connection, the second every (N-1)th of the rest, and so on.
void add_port_rules(nft_rules& to, const std::string& address_match, const listen_ports& entry) {
  auto match = address_match + protocol_text(entry.protocol) + " dport " + nft_ports(entry.ports) + ' ';
  auto left = std::ranges::count(entry.targets, false, &port_target::offline);
  if (left == 0) to.add(match + (entry.protocol == IPPROTO_TCP ? "reject with tcp reset" : "reject"));
  for (auto& target : entry.targets) {
    if (target.offline) continue;
    to.add(match + (left > 1 ? "numgen inc mod " + std::to_string(left) + " 0 " : "") + translation(entry, target));
    --left;
  }
}

} // namespace

std::string listener_chains(const std::vector<address_listener>& listeners, const std::string& overlay,
                            const address_list& subnets, const std::vector<address_listener>& of_peers,
                            const std::string& bridge) {
  if (listeners.empty() && of_peers.empty()) return {};
  nft_rules translate, masquerade, jump, closed;
  auto add = [&](const address_listener& listener, const std::string& from) {
    auto family = nft_family(listener.address.family), match = family + " daddr " + ip_text(listener.address) + ' ';
    for (auto& entry : listener.ports) add_port_rules(translate, from + match, entry);
    if (listener.default_target)
      translate.add(from + match + "dnat " + family + " to " + ip_text(*listener.default_target));
    if (from.empty()) closed.add(match + "reject"); // it was not translated, and the router would send it back
    // The reply must return through this host: also to a client on the bridge, and from another member of a fan.
    auto translated = "ct status dnat ct original " + match;
    for (auto& subnet : nft_elements(subnets, listener.address.family))
      masquerade.add(family + " saddr " + subnet + ' ' + translated + "masquerade");
    if (!overlay.empty()) masquerade.add("oifname " + nft_quoted(overlay) + ' ' + translated + "masquerade");
  };
  for (const auto& listener : listeners) add(listener, "");
  for (const auto& listener : of_peers)
    if (std::ranges::count(listeners, listener.address, &address_listener::address) == 0)
      add(listener, "iifname " + nft_quoted(bridge) + ' ');
  jump.add("jump listeners");
  return plain_chain("listeners", translate) + base_chain("listen", "nat hook prerouting priority -100", jump) +
         base_chain("listen_on_host", "nat hook output priority -100", jump) +
         base_chain("closed_ports", "filter hook forward priority -3", closed) +
         base_chain("hairpin", "nat hook postrouting priority 98", masquerade);
}

} // namespace troupe
