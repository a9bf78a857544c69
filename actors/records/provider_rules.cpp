#include "actors/records/provider_rules.hpp"

#include "messages/config_map.hpp"
#include "net/rates.hpp"
#include "runtime/base/text.hpp"

namespace troupe {

provider_rules provider_rules::of(const config_map& project) {
  if (!is_true(get(project, "restricted"))) return {};
  auto value = [&](const std::string& key) { return std::string{get(project, "restricted.networks." + key)}; };
  return {is_true(value("filtering")), value("limits.ingress"), value("limits.egress"), words_of(value("acls"))};
}

config_map provider_rules::imposed_on(config_map nic, const std::string& home) const {
  if (filtering) nic["security.ipv4_filtering"] = nic["security.ipv6_filtering"] = "true";
  for (const auto& [option, most] : {std::pair{"limits.ingress", ingress}, {"limits.egress", egress}})
    if (auto own = rate_limit_of(nic, option);
        parse_bits(most).value_or(0) > 0 && (own == 0 || own > *parse_bits(most)))
      nic[option] = most;
  std::string prefix = home == "default" ? "" : "default/";
  if (!acls.empty()) nic[provider_acls_option] = prefix + joined(acls, ',' + prefix);
  return nic;
}

bool is_bridged_nic(const config_map& device) {
  return get(device, "type") == "nic" && (get(device, "nictype").empty() || get(device, "nictype") == "bridged");
}

uint64_t rate_limit_of(const config_map& nic, std::string_view option) {
  return parse_bits(get(nic, get(nic, option).empty() ? "limits.max" : option)).value_or(0);
}

} // namespace troupe
