#pragma once

#include "backends/instance/instance_driver.hpp"

namespace troupe {

/// Reports what executes the vCPUs of VMs: "kvm", or "tcg" for QEMU's emulator. Thread-safe.
class vm_accelerators {
public:
  /// nullptr: the driver does not run VMs.
  static const vm_accelerators* of(const instance_driver& driver) {
    return dynamic_cast<const vm_accelerators*>(&driver);
  }

  /// The result of the latest KVM probe. Empty: QEMU is not installed, or no probe has finished yet. Blocks only in the
  /// first two seconds of the driver's life.
  virtual std::string_view host_accelerator() const = 0;
  /// The accelerator of the VM with this QEMU process. Empty: the process has ended. Does not wait for QEMU.
  virtual std::string_view accelerator_of(pid_t qemu) const = 0;
  /// The CPU features that a VM can have on this host; empty: they are not known. Blocks.
  virtual std::vector<std::string> cpu_features() const { return {}; }

protected:
  ~vm_accelerators() = default;
};

} // namespace troupe
