#include "backends/instance/qemu/architectures.hpp"

namespace troupe::qemu {
namespace {

// The architecture's own algorithm for pointer authentication makes an emulated boot three times as long.
constexpr const char* arm_tcg_cpu = "max,pauth-impdef=on";

constexpr architecture architectures[] = {
    {"x86_64", "qemu-system-x86_64", "q35,usb=off", "host", "max", "pci", "pcie.0", true, "isa-serial", "virtio-vga",
     "pvpanic-pci", "tpm-crb", "OVMF_VARS_4M.fd", "OVMF_VARS_4M.ms.fd", true, "qboot.rom"},
    {"aarch64", "qemu-system-aarch64", "virt,gic-version=max,usb=off", "host", arm_tcg_cpu, "pci", "pcie.0", true,
     nullptr, "virtio-gpu-pci", nullptr, "tpm-tis-device", "AAVMF_VARS.fd", "AAVMF_VARS.ms.fd", false},
    {"ppc64le", "qemu-system-ppc64", "pseries,usb=off", "host", "max", "pci", "pci.0", false, "spapr-vty", "VGA",
     nullptr, "tpm-spapr", nullptr, nullptr, false},
    {"s390x", "qemu-system-s390x", "s390-ccw-virtio,usb=off", "host", "max", "ccw", nullptr, false, "sclpconsole",
     "virtio-gpu-ccw", nullptr, nullptr, nullptr, nullptr, false},
};

} // namespace

const architecture* find_architecture(std::string_view name) {
  for (const auto& row : architectures)
    if (row.name == name) return &row;
  return nullptr;
}

} // namespace troupe::qemu
