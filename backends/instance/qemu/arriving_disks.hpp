#pragma once

#include "backends/instance/qemu/machine_layout.hpp"

namespace troupe::qemu {

/// How the disks of a VM that arrives by live migration get their content.
struct arriving_disks {
  std::vector<std::string> copied; // from the source; the root disk is the first, unless it is shared
  std::set<std::string> shared;    // the source has this very file open
};

/// `received`: the devices whose volumes were created for this migration; `shared`: as in machine_states::arrival. A
/// read-only disk is used as it is. Any other disk must be the source's own file, or a file that holds nothing;
/// `invalid` otherwise.
outcome<arriving_disks> sort_arriving_disks(const boot_plan& plan, const machine_layout& source,
                                            const std::set<std::string>& received,
                                            const std::set<std::string>& shared = {});

} // namespace troupe::qemu
