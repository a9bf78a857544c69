#pragma once

#include "backends/instance/qemu/architectures.hpp"
#include "backends/instance/qemu/qmp_client.hpp"

#include <set>
#include <string>

namespace troupe::qemu {

/// What a machine's processors can do, in QEMU's words ("avx2"), and who made them ("vendor=GenuineIntel"). Programs
/// look at it once and rely on it for as long as they run: a machine must not go on where something of it is missing.
/// Empty: QEMU does not tell for this architecture.
using abilities = std::set<std::string>;

abilities read_abilities(qmp_client& of);
/// Of a fresh machine on this host. Takes a tenth of a second: a QEMU is started for it.
abilities probe_abilities(const architecture& arch, bool kvm);

/// What has to follow the processor's model so that a machine which `had` one finds the same `here`: ",avx512f=off".
/// `unsupported`, with what is missing: it cannot.
outcome<std::string> same_processor(const abilities& had, const abilities& here);
/// The same for a VM that boots, and may have no feature beyond `allowed`. Empty: it may have all.
std::string without_other_features(const abilities& allowed, const abilities& here);

} // namespace troupe::qemu
