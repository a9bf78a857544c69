#pragma once

#include "actors/messaging/services.hpp"

#include <initializer_list>

namespace troupe {

/// For a fiber: repeats `attempt` while this server refuses it with one of those codes, and returns the last result.
/// Between attempts it waits for `readiness::unblocked`. `patience` counts from the first refusal; without it, it never
/// gives up.
outcome<void> retry_when_unblocked(const services& with, std::initializer_list<fault> refusals,
                                   std::optional<std::chrono::nanoseconds> patience,
                                   const std::function<outcome<void>()>& attempt);

} // namespace troupe
