#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

namespace troupe {

enum class nic_kind : uint8_t { bridged, p2p, routed, macvlan, physical, ipvlan, ovn, nested, sriov };

struct nic_traits {
  nic_kind kind;
  std::string_view nictype;  // the value of the device option
  std::string_view lxc_type; // of lxc.net.N.type
  bool has_host_end;         // a veth or tap on the host, which the firewall can match
  bool gets_hwaddr;          // a MAC address is generated if the device sets none
};

inline constexpr nic_traits all_nic_traits[] = {
    {nic_kind::bridged, "bridged", "veth", true, true},
    {nic_kind::p2p, "p2p", "veth", true, true},
    {nic_kind::routed, "routed", "veth", true, true},
    {nic_kind::macvlan, "macvlan", "macvlan", false, true},
    {nic_kind::physical, "physical", "phys", false, false},
    {nic_kind::ipvlan, "ipvlan", "ipvlan", false, false},
    {nic_kind::ovn, "ovn", "veth", true, true},
    {nic_kind::nested, "ovn", "", false, true}, // a VLAN of an OVN NIC, which the guest creates
    {nic_kind::sriov, "sriov", "phys", false, true},
};

constexpr const nic_traits& traits_of(nic_kind kind) { return all_nic_traits[static_cast<size_t>(kind)]; }

/// nullopt if the nictype is unknown.
constexpr std::optional<nic_kind> find_nic_kind(std::string_view nictype) {
  for (auto& row : all_nic_traits)
    if (row.nictype == nictype) return row.kind;
  return std::nullopt;
}

} // namespace troupe
