#include "actors/config/instance_firewall.hpp"

#include "actors/records/names.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

std::vector<nic_rules> nic_rules_of(const expansion& effective) {
  std::vector<nic_rules> out;
  for (auto& nic : nics_of(effective))
    if (auto rules = rules_of(nic); rules.any()) out.push_back(std::move(rules));
  return out;
}

} // namespace

std::optional<nat_rule> nat_of(const expansion& effective, const config_map& proxy) {
  auto listen = parse_endpoint(get(proxy, "listen")), connect = parse_endpoint(get(proxy, "connect"));
  if (!listen || !connect) return std::nullopt;
  auto& host = connect->host;
  bool v4 = host == "0.0.0.0";
  if (!v4 && host != "::") return nat_rule{std::move(*listen), std::move(*connect)};
  for (auto& nic : nics_of(effective)) {
    auto addresses = v4 ? nic.ipv4 : nic.ipv6; // of a routed card a list
    auto first = addresses.empty() ? std::string{} : words_of(addresses).front();
    if (first.empty()) continue;
    host = first.substr(0, first.find('/'));
    return nat_rule{std::move(*listen), std::move(*connect)};
  }
  return std::nullopt;
}

std::vector<nat_rule> nats_of(const expansion& effective) {
  std::vector<nat_rule> out;
  for (auto& [name, device] : effective.devices)
    if (get(device, "type") == "proxy" && is_true(get(device, "nat")))
      if (auto nat = nat_of(effective, device)) out.push_back(std::move(*nat));
  return out;
}

bool has_rules(const expansion& effective) { return !nats_of(effective).empty() || !nic_rules_of(effective).empty(); }

outcome<bool> apply_rules_of(const expansion& effective, const std::string& table) {
  return apply_rules(table, nic_rules_of(effective), nats_of(effective));
}

} // namespace troupe
