#pragma once

#include "messages/error.hpp"
#include "messages/unique_fd.hpp"

#include <string>
#include <string_view>
#include <vector>

namespace troupe {

// An emulated TPM keeps its state in the instance's volume, in "tpm.DEVICE/state". `volume` is the directory that the
// instance's writes go to. Another server or a backup may have filled it, so no link in it is followed. The calls
// block.

inline constexpr std::string_view tpm_prefix = "tpm.";
/// swtpm's permanent state. LXD keeps this file in "tpm.DEVICE" itself.
inline constexpr const char* tpm_state_file = "tpm2-00.permall";

/// Creates "tpm.DEVICE/state" if needed, and returns the path of "tpm.DEVICE". Both are real directories.
/// A link in LXD's place leads to the state, so that the instance keeps it when it is migrated to LXD.
outcome<std::string> prepare_tpm_directory(const std::string& volume, const std::string& device);
/// Does that for each TPM that has a state. Older releases created no links.
outcome<void> link_tpm_states(const std::string& volume);

struct tpm_state {
  std::string directory; // "tpm.DEVICE"
  unique_fd file;
};
/// The permanent state of each TPM that has one.
outcome<std::vector<tpm_state>> open_tpm_states(const std::string& volume);

/// Moves the directories of all TPMs within a volume. One that exists in `to` already stays in `from`.
outcome<void> move_tpm_directories(const std::string& from, const std::string& to);

} // namespace troupe
