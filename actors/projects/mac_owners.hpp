#pragma once

#include "actors/records/records.hpp"

namespace troupe {

// On one network, a restricted project shares no MAC address with any other project. This covers the option hwaddr and
// volatile.NIC.hwaddr, and stopped instances too. Within a project, a copy may have the address of its original.

struct mac_conflict {
  std::string device;
  std::string holder; // PROJECT/NAME, which tenants must not see; empty if the address is malformed
  error refusal;
};

/// The NICs whose MAC address belongs to another project. In a restricted project also those with a malformed address,
/// which liblxc and QEMU would read as any other one.
///
/// `id`: PROJECT/NAME of the instance's present record, if it has one. The addresses that `before` has in the same
/// project and on the same network are left out.
std::vector<mac_conflict> mac_conflicts(const snapshot& records, std::string_view id, const expansion& effective,
                                        const expansion* before = nullptr);

/// For the start of an instance: refuses a malformed address, and one that another project runs with on this host.
/// Such conflicts are older than the project's restriction, or than this rule.
outcome<void> check_macs_at_start(const snapshot& records, std::string_view id, const expansion& effective);

} // namespace troupe
