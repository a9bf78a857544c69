#include "actors/networks/dependent_kinds.hpp"
#include "actors/networks/zone_contents.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/project_homes.hpp"
#include "messages/network_zone.capnp.h"
#include "net/names.hpp"
#include "net/zones/zone.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

// The name of a TSIG key is the zone's and the peer's.
outcome<void> check_zone_name(const resource_change& change) {
  constexpr size_t zone_name_max = 200;
  if (is_domain(change.new_name()) && change.new_name().size() <= zone_name_max) return {};
  return fail(fault::invalid, "The name of a network zone must be a domain name of at most " +
                                  std::to_string(zone_name_max) + " characters");
}

outcome<void> check_zone_policy(const snapshot&, const project_facts& in, capnp::DynamicStruct::Reader spec) {
  auto zone = spec.as<schema::NetworkZone>();
  auto covers = [&](const auto& domain) { return is_within_domain(text(zone.getName()), domain); };
  if (is_true(get(in.config, "restricted")) &&
      std::ranges::none_of(words_of(lower(get(in.config, "restricted.networks.zones"))), covers))
    return fail(fault::forbidden,
                "Project \"" + in.name + "\" does not allow this network zone (restricted.networks.zones)");
  auto config = to_map(zone.getConfig());
  for (const auto& peer : peers_without_notify(in.config, config))
    if (config.contains("peers." + peer + ".port"))
      return fail(fault::forbidden, "Project \"" + in.name + "\" does not allow NOTIFY to the peer " + peer +
                                        ", whose address is not public (restricted.networks.zones.peers)");
  return {};
}

outcome<batch> admit_zone(const snapshot& now, const std::string& name) {
  if (!zone_key(now, name).empty())
    return fail(fault::already_exists, "The network zone already exists, perhaps in another project");
  return in_turn_with_networks(now);
}

outcome<void> apply_zone_change(resource_change& change) {
  if (change.creates())
    change.plan.admit = [name = change.name()](const snapshot& now) { return admit_zone(now, name); };
  return apply_dependent(change);
}

} // namespace

resource_hooks network_zone_hooks() {
  return {.spec = capnp::Schema::from<schema::NetworkZone>(),
          .post = capnp::Schema::from<schema::NetworkZone>(),
          .put = capnp::Schema::from<schema::NetworkZonePut>(),
          .example = R"({"name": "lxd.example.net", "config": {"dns.nameservers": "ns1.example.net"}})",
          .keys = zone_keys(),
          .validate_name = check_zone_name,
          .policy = check_zone_policy,
          .apply = apply_zone_change,
          .on_all_members = true};
}

} // namespace troupe
