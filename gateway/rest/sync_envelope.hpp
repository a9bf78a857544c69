#pragma once

#include <string_view>

namespace troupe {

/// The text before and after the metadata of a synchronous answer.
inline constexpr std::string_view sync_begin =
    R"({"type":"sync","status":"Success","status_code":200,"operation":"","error_code":0,"error":"","metadata":)";
inline constexpr std::string_view sync_end = "}\n";

} // namespace troupe
