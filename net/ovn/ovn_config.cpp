#include "net/ovn/ovn_config.hpp"

#include "net/ovn/ovn_keys.hpp"
#include "runtime/base/sha256.hpp"
#include "runtime/base/text.hpp"

namespace troupe {

std::string uplink_name(const managed_network& network) {
  auto name = get(network.config, "network");
  return is_ovn(network) && name != "none" ? std::string{name} : std::string{};
}

std::vector<cidr> cidrs_of(const std::vector<std::string>& texts) {
  std::vector<cidr> out;
  for (auto& text : texts)
    if (auto parsed = text.find('/') == text.npos ? parse_ip(text) : parse_cidr(text)) out.push_back(*parsed);
  return out;
}

std::vector<cidr> of_family(std::vector<cidr> all, int family) {
  std::erase_if(all, [&](auto& one) { return one.family != family; });
  return all;
}

uplink_family uplink_family_of(const managed_network& uplink, int family) {
  auto value = [&](const char* key) { return get(uplink.config, family_word(family) + key); };
  uplink_family out{parse_cidr(value(uplink.type == "bridge" ? ".address" : ".gateway"), family),
                    merged(parse_ranges(value(".ovn.ranges"), family).value_or(address_list{})),
                    cidrs_of(words_of(value(".routes")))};
  auto resolvers = cidrs_of(words_of(get(uplink.config, "dns.nameservers")));
  if (resolvers.empty() && out.gateway) resolvers = {bare(*out.gateway)};
  out.resolvers = of_family(resolvers, family);
  out.anycast = is_true(value(".routes.anycast")) && !proxies_neighbors(uplink);
  return out;
}

outcome<void> check_router_ranges(const managed_network& uplink) {
  for (int family : ip_families) {
    auto it = uplink_family_of(uplink, family);
    auto key = '"' + family_word(family) + ".ovn.ranges\" ";
    if (!it.gateway) continue; // the keys can be set one by one
    for (auto& range : it.router_ranges)
      if (!contains(*it.gateway, range.first) || !contains(*it.gateway, range.last))
        return fail(fault::invalid, key + "must be within the subnet " + cidr_text(network_of(*it.gateway)));
    if (contains(it.router_ranges, bare(*it.gateway)))
      return fail(fault::invalid, key + "must not include the gateway " + ip_text(*it.gateway));
  }
  return {};
}

bool ovn_family::has_host(const cidr& address) const {
  auto is = [&](const cidr& other) { return address.bytes == other.bytes; };
  return contains(gateway, address) && !is(gateway) && !is(subnet()) &&
         (family == AF_INET6 || !is(nth_address(gateway, -1)));
}

cidr ovn_family::probe_address() const {
  auto last = nth_address(gateway, -2);
  return bare(last.bytes == gateway.bytes ? nth_address(gateway, -3) : last);
}

std::vector<ovn_family> ovn_families(const managed_network& network) {
  std::vector<ovn_family> out;
  for (int family : ip_families) {
    auto word = family_word(family);
    auto value = [&](const char* key) { return value_or_default(ovn_rows, network.config, word + key); };
    auto gateway = parse_cidr(value(".address"), family);
    if (!gateway) continue;
    bool dhcp = is_true(value(".dhcp")), l3only = is_true(value(".l3only"));
    bool slaac = family == AF_INET6 && gateway->prefix == 64 && !l3only && !(dhcp && is_true(value(".dhcp.stateful")));
    out.push_back({family, *gateway, is_true(value(".nat")), dhcp, l3only, slaac, parse_ip(value(".nat.address")),
                   parse_ip(get(network.config, "volatile.network." + word + ".address"))});
  }
  return out;
}

// It stays when the network is renamed, and differs between the clusters on one uplink.
std::string outer_hwaddr(const managed_network& network) {
  auto hash = sha256_hex(network.project + '/' + std::to_string(network.created_at));
  std::string out = "02";
  for (size_t i = 0; i < 10; i += 2) out += ':' + hash.substr(i, 2);
  return out;
}

std::string inner_hwaddr(const managed_network& network) {
  auto chosen = get(network.config, "bridge.hwaddr");
  return chosen.empty() ? outer_hwaddr(network) : lower(chosen);
}

std::optional<cidr> first_free_address(const address_list& ranges, size_t tries,
                                       const std::function<bool(const cidr&)>& is_taken) {
  for (auto [address, last] : ranges)
    for (address = bare(address); tries-- > 0; address = bare(nth_address(address, 1))) {
      if (!is_taken(address)) return address;
      if (tries == 0) return std::nullopt;
      if (address.bytes == last.bytes) break;
    }
  return std::nullopt;
}

} // namespace troupe
