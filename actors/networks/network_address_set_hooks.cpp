#include "actors/networks/dependent_kinds.hpp"
#include "actors/projects/firewall_share.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

constexpr size_t set_addresses_max = 65536;

outcome<void> validate_address_set(resource_change& change) {
  TRY(check_user_config(change));
  auto addresses = change.after.as<schema::NetworkAddressSet>().getAddresses();
  if (addresses.size() > set_addresses_max)
    return fail(fault::too_large, "An address set can have at most " + std::to_string(set_addresses_max) + " entries");
  for (unsigned i = 0; i < addresses.size(); ++i) {
    std::string entry{trimmed(view(addresses[i].asReader()))};
    if (!parse_address_range(entry))
      return fail(fault::invalid, "Entry " + std::to_string(i) + ", \"" + entry.substr(0, 80) +
                                      "\", is not an address, a subnet or FIRST-LAST");
    addresses.set(i, entry);
  }
  return {};
}

outcome<void> check_address_set_name(const resource_change& change) {
  if (is_acl_name(change.new_name())) return {};
  return fail(fault::invalid,
              "The name of an address set has 1 to 63 letters, digits and hyphens, and starts with a letter");
}

// No ACL uses a set that is created, renamed or deleted.
outcome<void> apply_address_set_change(resource_change& change) {
  TRY(keep_firewall_share(change));
  return change.updates() ? apply_dependent(change) : outcome<void>{};
}

} // namespace

resource_hooks network_address_set_hooks() {
  return {.spec = capnp::Schema::from<schema::NetworkAddressSet>(),
          .post = capnp::Schema::from<schema::NetworkAddressSet>(),
          .put = capnp::Schema::from<schema::NetworkAddressSetPut>(),
          .example = R"({"name": "office", "addresses": ["192.0.2.0/24", "2001:db8::/48"]})",
          .validate_name = check_address_set_name,
          .validate = validate_address_set,
          .apply = apply_address_set_change,
          .on_all_members = true,
          .blocks = true};
}

} // namespace troupe
