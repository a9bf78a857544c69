#pragma once

#include "messages/error.hpp"

#include <cstdint>
#include <map>
#include <string>

namespace troupe::qemu {

// The variable store of EDK II (OVMF, AAVMF), as it is in a VM's file `nvram`. The guest controls its content.

/// The strings hold bytes.
struct uefi_variable {
  std::string data;
  uint32_t attributes = 0;
  std::string timestamp = {}; // an EFI_TIME of 16 bytes, or empty
  std::string digest = {};    // of the certificate that may change an authenticated variable
  bool operator==(const uefi_variable&) const = default;
};
/// By "NAME-GUID", with the name in UTF-8.
using uefi_variables = std::map<std::string, uefi_variable>;

/// `corrupt`: the image has no such store.
outcome<uefi_variables> read_uefi_variables(std::string_view image);
/// The image with only these variables. `invalid`: a name or value is malformed; `too_large`: they do not fit.
outcome<std::string> with_uefi_variables(std::string image, const uefi_variables& variables);

} // namespace troupe::qemu
