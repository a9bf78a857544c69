#pragma once

#include <string_view>

namespace troupe::qemu {

/// One architecture that machines may have: QEMU's names for its parts. nullptr: it has no such part.
struct architecture {
  std::string_view name;
  const char* program;
  const char* machine;   // and its options
  const char* kvm_cpu;   // processor under KVM
  const char* tcg_cpu;   // processor when QEMU emulates
  const char* bus;       // "pci" or "ccw": ending of the names of virtio devices
  const char* root;      // where devices that stay are plugged in
  bool ports;            // each device that comes and goes needs a PCIe port
  const char* serial;    // device of the serial console
  const char* display;   // device of the screen
  const char* watcher;   // device that hears of a panic
  const char* tpm;       // device of a TPM
  const char* uefi_mark; // what the UEFI variables of a VM are marked with, without Secure Boot and with it
  const char* secure_uefi_mark;
  bool smm;                      // what guards the variables is system management mode
  const char* starter = nullptr; // starts a kernel that QEMU has loaded, in the firmware's place; of micro machines

  bool is_x86() const { return name == "x86_64"; }
  bool is_pci() const { return std::string_view{bus} == "pci"; }
};

/// nullptr: machines of that architecture are not known.
const architecture* find_architecture(std::string_view name);

} // namespace troupe::qemu
