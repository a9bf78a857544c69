#pragma once

#include "messages/error.hpp"

#include <optional>

/// The code of the error, or `fine`.
inline std::optional<troupe::fault> refused(const troupe::outcome<void>& result) {
  return result ? std::nullopt : std::optional{result.error().code};
}

constexpr std::nullopt_t fine = std::nullopt;
