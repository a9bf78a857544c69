#include "actors/projects/mac_owners.hpp"

#include "actors/config/instance_nics.hpp"
#include "actors/projects/ovn_nics.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/records/mention_index.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/project_homes.hpp"
#include "net/names.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>

namespace troupe {
namespace {

struct mac_use {
  std::string device, address;
  std::string link;          // the host's bridge or interface, or PROJECT/NAME of an OVN network
  bool is_on_uplink = false; // a macvlan, physical or SR-IOV NIC

  // The interfaces of a host may lead to one switch, and macvtaps and virtual functions are named by their address.
  bool collides_with(const mac_use& other) const {
    return address == other.address && (link == other.link || (is_on_uplink && other.is_on_uplink));
  }
};

// Routed and p2p NICs are alone on their link.
std::vector<mac_use> mac_uses(const snapshot& records, const expansion& effective) {
  std::vector<mac_use> out;
  for (const auto& nic : nics_of(with_ports(records, effective))) {
    if (nic.hwaddr.empty() || nic.kind == nic_kind::routed || nic.kind == nic_kind::p2p) continue;
    auto link = is_on_ovn(nic) ? network_of_nic(records, effective.project, nic.config).key() : nic.bridge;
    out.push_back({nic.device, lower(nic.hwaddr), link, !is_on_ovn(nic) && nic.kind != nic_kind::bridged});
  }
  return out;
}

bool collides_with_any(const mac_use& use, const std::vector<mac_use>& others) {
  return std::ranges::any_of(others, [&](const mac_use& other) { return use.collides_with(other); });
}

bool is_restricted_project(const snapshot& records, std::string_view project) {
  return is_true(get(project_config(records, project), "restricted"));
}

// An instance runs with the address that it was started with, whatever its record says by now.
expansion settings_in(const snapshot& records, table where, std::string_view project, std::string_view bytes) {
  if (where == table::instances)
    return spec_record::from_bytes(bytes).read([&](auto spec) { return expand(records, spec); });
  return status_record::from_bytes(bytes).read([&](schema::InstanceStatus::Reader status) {
    return expansion{to_map(status.getConfig()), to_map(status.getDevices()), std::string{project}};
  });
}

class mac_search {
public:
  mac_search(const snapshot& records, std::string_view id, std::string_view project)
      : records_{records}, id_{id}, project_{project} {}

  /// `where`: table::instances, or table::statuses for those that run on this host.
  std::optional<mac_conflict> conflict_in(table where, const mac_use& use) const {
    auto subject = "Device \"" + use.device + "\": the MAC address " + use.address.substr(0, 40);
    if (!is_hwaddr(use.address) && is_restricted_project(records_, project_))
      return mac_conflict{use.device, "", {fault::invalid, subject + " must be unicast, and like 00:16:3e:01:02:03"}};
    auto holder = holder_in(where, use);
    if (holder.empty()) return std::nullopt;
    return mac_conflict{use.device, holder, {fault::in_use, subject + " is in use by an instance of another project"}};
  }

private:
  std::string holder_in(table where, const mac_use& use) const {
    std::string holder;
    auto visit = [&](std::string_view key, std::string_view bytes) {
      auto project = key.substr(0, key.find('/'));
      if (key == id_ || project == project_) return true;
      if (!is_restricted_project(records_, project) && !is_restricted_project(records_, project_)) return true;
      if (collides_with_any(use, mac_uses(records_, settings_in(records_, where, project, bytes)))) holder = key;
      return holder.empty();
    };
    scan_candidates(records_, where, identifier_mention(use.address), "", visit);
    return holder;
  }

  const snapshot& records_;
  std::string_view id_, project_;
};

} // namespace

std::vector<mac_conflict> mac_conflicts(const snapshot& records, std::string_view id, const expansion& effective,
                                        const expansion* before) {
  const bool stays = before != nullptr && before->project == effective.project;
  const auto had = stays ? mac_uses(records, *before) : std::vector<mac_use>{};
  const mac_search search{records, id, effective.project};
  std::vector<mac_conflict> out;
  for (const auto& use : mac_uses(records, effective)) {
    if (collides_with_any(use, had)) continue;
    auto conflict = search.conflict_in(table::instances, use);
    if (!conflict) conflict = search.conflict_in(table::statuses, use);
    if (conflict) out.push_back(std::move(*conflict));
  }
  return out;
}

outcome<void> check_macs_at_start(const snapshot& records, std::string_view id, const expansion& effective) {
  const mac_search search{records, id, effective.project};
  for (const auto& use : mac_uses(records, effective))
    if (auto conflict = search.conflict_in(table::statuses, use)) return tl::unexpected{conflict->refusal};
  return {};
}

} // namespace troupe
