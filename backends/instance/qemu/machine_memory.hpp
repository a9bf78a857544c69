#pragma once

#include "backends/instance/qemu/machine_arguments.hpp"

namespace troupe::qemu {

class machine;

constexpr size_t dimm_slots = 16;

/// The size of the VM's memory pages, at least 2 MiB.
uint64_t memory_unit(const config_map& config, const machine_host& host);
/// QEMU's object for so many bytes of the VM's memory.
json memory_backend(const config_map& config, const std::string& id, uint64_t bytes);
/// The module in that slot. Its "memdev" names the backend.
json dimm_device(const guest_hardware& guest, size_t slot);

/// By limits.memory.hotplug: how far a VM that boots with `memory` may grow; 0: not at all.
outcome<uint64_t> hotplug_limit(const config_map& config, const machine_host& host, const architecture& arch,
                                uint64_t memory);
/// Gives a running VM the memory that limits.memory says: by adding a module, and by the balloon.
outcome<void> resize_memory(machine& it, const config_map& config, const machine_host& host);

/// Whether a live migration must pause the VM before it sends any memory. QEMU before 9.0 misses some writes of an
/// emulated vCPU: in one of some hundred migrations a page arrives as it was before, and the guest crashes.
bool must_pause_for_memory(bool kvm, int64_t qemu_major);

/// QEMU pauses a migrating VM as soon as it expects to send the remaining memory within the downtime limit. The limit
/// therefore starts low, and rises only while the migration does not converge.
class downtime_limit {
public:
  int milliseconds() const { return milliseconds_; }
  /// `passes` is QEMU's count of pre-copy iterations. Returns whether the limit has risen.
  bool follow(uint64_t passes);

private:
  int milliseconds_ = 10;
  uint64_t passes_ = 3; // the first passes shrink the remainder at any limit
};

} // namespace troupe::qemu
