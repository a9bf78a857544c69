#pragma once

#include "backends/cloud/cloud_model.hpp"
#include "messages/error.hpp"

namespace troupe::cloud {

// LUKS2 below an OSD. Its header has the OSD's UUID, and its key is derived from the cloud's secrets. All functions
// block.

inline constexpr const char* encrypted_osd_label = "troupe-osd";

/// Overwrites the device. `lock`: see program_options.
outcome<void> encrypt_disk(const share& of, const assigned_disk& disk, const std::string& device, int lock);
/// Returns the device for BlueStore, which is `device` unless the disk is encrypted. Idempotent.
outcome<std::string> unlock_disk(const share& of, const assigned_disk& disk, const std::string& device);
outcome<void> lock_disk(const assigned_disk& disk);

} // namespace troupe::cloud
