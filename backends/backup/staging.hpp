#pragma once

namespace troupe {

/// Where restic sees the volumes. It is a part of each snapshot's path.
inline constexpr const char* staging_directory = "/run/troupe-backup";

} // namespace troupe
