#pragma once

namespace troupe {

// See docs/reference/ids.md.
inline constexpr const char *id_header = "X-Troupe-ID", *version_header = "X-Troupe-Version";
inline constexpr const char *if_id_header = "X-Troupe-If-ID", *if_version_header = "X-Troupe-If-Version",
                            *if_plan_header = "X-Troupe-If-Plan";

} // namespace troupe
