#pragma once

#include <string_view>

namespace troupe {

/// As `options` of a mount whose source is a path of the host: if that is a block device, the file system on it is
/// mounted. Only for sources that the host's administrator has chosen, as his kernel reads what is on them.
/// Mount options may follow, each after a comma.
inline constexpr std::string_view mounts_file_systems = "file-system";

} // namespace troupe
