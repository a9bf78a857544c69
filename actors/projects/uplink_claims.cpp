#include "actors/projects/uplink_claims.hpp"

#include "actors/records/network_records.hpp"
#include "actors/records/project_homes.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <random>

namespace troupe {
namespace {

constexpr const char* claim_nouns[] = {"The router's address ", "The subnet without NAT ", "The NAT address ",
                                       "The listen address ", "The external route "};

tl::unexpected<error> refuse_claim(fault code, const uplink_claim& claim, const std::string& why) {
  auto& it = claim.addresses;
  return fail(code, claim_nouns[claim.kind] + (it.prefix == it.width() ? ip_text(it) : cidr_text(it)) + ' ' + why);
}

void add_listener_claims(uplink_claims& to, const snapshot& records, const managed_network& network) {
  auto families = is_ovn(network) ? ovn_families(network) : std::vector<ovn_family>{};
  auto prefix = network.id().key() + '/';
  for (auto where : {network_tables().forwards, network_tables().load_balancers})
    for (auto& key : keys_of(records, where, prefix)) {
      auto address = parse_ip(key.substr(prefix.size()));
      if (address && std::ranges::none_of(families, [&](auto& it) { return contains(it.gateway, *address); }))
        to.push_back({uplink_claim::listener, *address, network.id()});
    }
}

// The subnets of `restricted.networks.subnets` on that uplink; nullopt: the project is not restricted.
std::optional<std::vector<cidr>> granted_subnets(const config_map& project, const std::string& uplink) {
  if (!is_true(get(project, "restricted"))) return std::nullopt;
  std::vector<std::string> texts;
  for (auto& grant : words_of(get(project, "restricted.networks.subnets")))
    if (grant.starts_with(uplink + ':')) texts.push_back(grant.substr(uplink.size() + 1));
  return cidrs_of(texts);
}

bool covers_claim(const std::vector<cidr>& subnets, const uplink_claim& claim) {
  return std::ranges::any_of(subnets, [&](auto& subnet) { return contains(subnet, claim.addresses); });
}

outcome<void> check_subnet_granted(const config_map& project, const std::string& uplink, const uplink_claim& claim) {
  auto granted = granted_subnets(project, uplink);
  if (!granted || claim.kind == uplink_claim::router || covers_claim(*granted, claim)) return {};
  return refuse_claim(fault::forbidden, claim,
                      "is not in \"restricted.networks.subnets\" of project \"" + claim.network.project + '"');
}

// A network may translate to an address that it also listens on, or routes to a NIC.
bool claims_conflict(const uplink_claim& a, const uplink_claim& b, bool anycast) {
  if (!overlap(a.addresses, b.addresses) || (!a.nic.empty() && a.nic == b.nic)) return false;
  auto either_is = [&](uplink_claim::kind_of kind) { return a.kind == kind || b.kind == kind; };
  if (a.network == b.network && either_is(uplink_claim::nat_address)) return false;
  return !anycast || either_is(uplink_claim::router) || either_is(uplink_claim::listener);
}

outcome<void> check_uplink_limit(const config_map& project, const std::string& uplink, const uplink_claim& claim,
                                 const uplink_claims& others) {
  auto counts = [&](const uplink_claim& it) {
    return (it.kind == uplink_claim::router || it.kind == uplink_claim::listener) &&
           it.addresses.family == claim.addresses.family && it.network.project == claim.network.project;
  };
  auto key = "limits.networks.uplink_ips." + family_word(claim.addresses.family) + '.' + uplink;
  auto limit = parse_number<int64_t>(get(project, key));
  if (!limit || !counts(claim) || std::ranges::count_if(others, counts) < *limit) return {};
  return fail(fault::forbidden, "Reached the limit of project \"" + claim.network.project + "\": " + key + " is " +
                                    std::to_string(*limit));
}

} // namespace

uplink_claims claims_of(const snapshot& records, const managed_network& network) {
  uplink_claims out;
  for (auto& it : ovn_families(network)) {
    if (it.outer_address) out.push_back({uplink_claim::router, *it.outer_address, network.id()});
    if (!it.nat && !uplink_name(network).empty()) out.push_back({uplink_claim::subnet, it.subnet(), network.id()});
    if (it.nat_address) out.push_back({uplink_claim::nat_address, *it.nat_address, network.id()});
  }
  add_listener_claims(out, records, network);
  for (auto& [nic, port] : ports_of(records, network.id()))
    for (auto& route : port.routes(true)) out.push_back({uplink_claim::nic_route, route, network.id(), nic});
  return out;
}

uplink_claims claims_on(const snapshot& records, const managed_network& uplink, const network_id& except) {
  uplink_claims out;
  add_listener_claims(out, records, uplink);
  for (auto& network : networks_with_uplink(records, uplink.name))
    if (network.id() != except) std::ranges::move(claims_of(records, network), std::back_inserter(out));
  return out;
}

outcome<void> check_offered(const managed_network& uplink, const uplink_claim& claim) {
  auto& addresses = claim.addresses;
  auto it = uplink_family_of(uplink, addresses.family);
  auto refuse = [&](const std::string& why) {
    return refuse_claim(fault::invalid, claim, why + " of uplink " + uplink.name);
  };
  auto key = [&](const char* name) { return '"' + family_word(addresses.family) + name + '"'; };
  if (it.gateway && overlap(bare(*it.gateway), addresses)) return refuse("includes the gateway");
  if (claim.kind == uplink_claim::router) {
    if (!it.gateway || !contains(*it.gateway, addresses)) return refuse("is not in the subnet");
    return it.router_ranges.empty() || contains(it.router_ranges, addresses)
               ? outcome<void>{}
               : refuse("is not in " + key(".ovn.ranges"));
  }
  if (!covers_claim(it.routes, claim)) return refuse("is not in " + key(".routes"));
  auto [first, last] = range_of(addresses);
  for (auto& range : it.router_ranges)
    if (first.bytes <= range.last.bytes && range.first.bytes <= last.bytes)
      return refuse("overlaps with " + key(".ovn.ranges"));
  if (!proxies_neighbors(uplink)) return {};
  if (claim.kind == uplink_claim::nat_address) return refuse("needs \"ovn.ingress_mode=routed\" in the config");
  if (claim.kind == uplink_claim::nic_route && !can_be_proxied(addresses))
    return refuse("has more than 64 addresses, and needs \"ovn.ingress_mode=routed\" in the config");
  return {};
}

outcome<void> check_granted(const config_map& project, const managed_network& network, const uplink_claims& claims) {
  auto uplink = uplink_name(network);
  if (uplink.empty() || !is_true(get(project, "restricted"))) return {};
  if (std::ranges::count(words_of(get(project, "restricted.networks.uplinks")), uplink) == 0)
    return fail(fault::forbidden, "Project \"" + network.project + "\" does not allow the uplink \"" + uplink +
                                      "\" (restricted.networks.uplinks)");
  for (const auto& claim : claims) TRY(check_subnet_granted(project, uplink, claim));
  return {};
}

outcome<void> check_claims(const snapshot& records, const managed_network& network, const uplink_claims& wanted,
                           uplink_claims others) {
  auto uplink = uplink_of(records, network);
  auto project = project_config(records, network.project);
  for (auto& claim : wanted) {
    if (!uplink)
      return refuse_claim(fault::invalid, claim, "needs an uplink, and network " + network.name + " has none");
    TRY(check_offered(*uplink, claim));
    TRY(check_subnet_granted(project, uplink->name, claim));
    bool anycast = uplink_family_of(*uplink, claim.addresses.family).anycast;
    if (std::ranges::any_of(others, [&](auto& other) { return claims_conflict(claim, other, anycast); }))
      return refuse_claim(fault::in_use, claim, "is in use on uplink " + uplink->name);
    TRY(check_uplink_limit(project, uplink->name, claim, others));
    others.push_back(claim);
  }
  return {};
}

outcome<void> check_new_claims(const snapshot& records, const managed_network& network, uplink_claims wanted) {
  if (wanted.empty()) return {};
  auto uplink = uplink_of(records, network);
  auto others = uplink ? claims_on(records, *uplink) : uplink_claims{};
  std::erase_if(wanted, [&](auto& claim) { return std::ranges::count(others, claim) > 0; });
  return check_claims(records, network, wanted, std::move(others));
}

// Requests that arrive together rarely choose the same.
outcome<cidr> free_listen_address(const snapshot& records, const managed_network& network, int family) {
  constexpr unsigned searched_bits = 12;
  auto uplink = uplink_of(records, network);
  if (!uplink) return fail(fault::invalid, "Network " + network.name + " has no uplink to take a listen address from");
  auto others = claims_on(records, *uplink);
  auto routes = uplink_family_of(*uplink, family).routes;
  for (auto& subnet :
       of_family(granted_subnets(project_config(records, network.project), uplink->name).value_or(routes), family)) {
    int size = 1 << std::min(searched_bits, subnet.width() - subnet.prefix),
        start = static_cast<int>(std::random_device{}() % static_cast<unsigned>(size));
    for (int i = 0; i < size; ++i) {
      int offset = (start + i) % size;
      uplink_claim claim{uplink_claim::listener, bare(nth_address(subnet, offset)), network.id()};
      bool is_edge = size > 2 && (offset == 0 || offset == size - 1);
      if (!is_edge &&
          std::ranges::none_of(others, [&](auto& other) { return overlap(other.addresses, claim.addresses); }) &&
          check_offered(*uplink, claim))
        return claim.addresses;
    }
  }
  return fail(fault::in_use, "Uplink " + uplink->name + " has no free address in \"" + family_word(family) +
                                 ".routes\" that project \"" + network.project + "\" may use");
}

} // namespace troupe
