#include "net/ovn/ovn_setup.hpp"

#include "runtime/base/sha256.hpp"

namespace troupe {
namespace {

constexpr size_t name_hash_size = 16;

} // namespace

ovn_names::ovn_names(std::string_view owner, const network_id& network)
    : prefix{owner_prefix(owner) + hash(std::string{owner} + network.key()) + '_'} {}

std::string ovn_names::prefix_in(std::string_view owner, std::string_view key) {
  auto size = owner_prefix(owner).size() + name_hash_size + 1;
  return key.starts_with(owner_prefix(owner)) && key.size() > size ? std::string{key.substr(0, size)} : std::string{};
}

std::string ovn_names::hash(std::string_view text) { return sha256_hex(text).substr(0, name_hash_size); }

std::optional<cidr> ovn_nic::address(int family) const {
  auto found = std::ranges::find(addresses, family, &cidr::family);
  return found == addresses.end() ? std::nullopt : std::optional{*found};
}

bool ovn_setup::is_internal(const cidr& address) const {
  return std::ranges::any_of(ovn_families(network), [&](auto& it) { return contains(it.gateway, address); });
}

// OVN answers the queries for the network's names, whichever server they are sent to.
std::vector<cidr> ovn_setup::resolvers(const ovn_family& of) const {
  if (!uplink) return {bare(of.gateway)};
  return uplink_family_of(*uplink, of.family).resolvers;
}

} // namespace troupe
