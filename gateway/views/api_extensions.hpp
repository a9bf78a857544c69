#pragma once

#include <span>
#include <string_view>

namespace troupe {

/// The `api_extensions` of GET /1.0.
std::span<const std::string_view> api_extensions() noexcept;

} // namespace troupe
