#pragma once

#include "messages/error.hpp"

#include <string>

namespace troupe {

struct uefi_files {
  std::string code, variables; // raw flash images; the second is a template
};

/// Finds the firmware for VMs of that architecture: by the paths of Debian and Ubuntu, or else by QEMU's descriptors.
/// `secure`: with Secure Boot and enrolled keys. A build whose variables have `variables_bytes` is preferred.
/// `root`: a prefix of all paths.
outcome<uefi_files> find_uefi_firmware(std::string_view architecture, bool secure, uint64_t variables_bytes = 0,
                                       const std::string& root = {});

} // namespace troupe
