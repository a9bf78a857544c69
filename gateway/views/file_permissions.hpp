#pragma once

#include "backends/instance/instance_driver.hpp"

namespace troupe {

struct file_permissions {
  std::optional<uint32_t> uid, gid, mode;
};

/// Gives an existing regular file the values that are set, and does nothing if there is no such file. Call it before
/// the file is written, so that the new content never has the old permissions. It uses SFTP, which the agent of a VM
/// that an older release has started serves too. Blocks.
outcome<void> set_file_permissions(instance_driver& driver, const file_root& root, const std::string& path,
                                   const file_permissions& wanted);

} // namespace troupe
