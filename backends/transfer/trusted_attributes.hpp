#pragma once

#include <string_view>

namespace troupe {

/// True for the extended attributes in the trusted namespace that belong to the guest, such as the marks in Docker's
/// overlay layers. Troupe's own marks describe the volume on this host, and XFS shows its raw ACLs as trusted.SGI_*.
inline bool is_guests_trusted_attribute(std::string_view name) noexcept {
  return name.starts_with("trusted.") && !name.starts_with("trusted.troupe.") && !name.starts_with("trusted.SGI_");
}

/// Samba keeps a file's Windows permissions there.
inline bool is_ntacl(std::string_view name) noexcept { return name == "security.NTACL"; }

} // namespace troupe
