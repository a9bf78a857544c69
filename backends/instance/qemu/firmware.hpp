#pragma once

#include "backends/instance/qemu/architectures.hpp"
#include "messages/config_map.hpp"
#include "messages/error.hpp"
#include "messages/unique_fd.hpp"

#include <functional>
#include <string>

namespace troupe::qemu {

struct machine_firmware {
  unique_fd code, variables; // read-only; for reading and writing
};

/// What a machine boots by: UEFI that takes what is signed only, or anything; or what the architecture had before.
enum class boot_mode : uint8_t { secure, uefi, bios };
/// By boot.mode, or by the older keys security.secureboot and security.csm. `invalid`: they contradict each other;
/// `unsupported`: the architecture has no such firmware.
outcome<boot_mode> boot_mode_of(const config_map& config, const architecture& arch);

/// Keys whose rest and value become a string of the firmware's tables (SMBIOS, type 11).
inline constexpr std::string_view firmware_string_prefix = "smbios11.";

/// Opens the firmware of a machine. Its variables are the file `nvram` in its volume: made from the distribution's
/// template when there is none, or when it was made for the other choice of secure boot.
/// `root`: see `find_uefi_firmware`.
outcome<machine_firmware> open_firmware(const architecture& arch, bool secure, const std::string& volume,
                                        const std::string& root = {});

inline constexpr const char* nvram_node = "nvram"; // in QEMU
inline std::string nvram_path(const std::string& volume) { return volume + "/nvram"; }
/// Opens existing variables for QEMU. They cannot be changed from outside as long as the file is open.
outcome<unique_fd> open_nvram(const std::string& volume);

/// The content of a VM's `nvram`, which is created if needed. `unsupported`: the VM does not boot by UEFI.
outcome<std::string> read_nvram(const std::string& architecture, const config_map& config, const std::string& volume);
/// Replaces that content with what `change` makes of it, in one step. `wrong_state`: QEMU has it open.
outcome<void> change_nvram(const std::string& architecture, const config_map& config, const std::string& volume,
                           const std::function<outcome<std::string>(std::string)>& change);

} // namespace troupe::qemu
