#pragma once

namespace troupe {

/// Whether --quiet was given. The command line sets it before the command runs; `progress` then shows nothing.
inline bool quiet_mode = false;

} // namespace troupe
