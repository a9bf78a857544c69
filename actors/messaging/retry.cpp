#include "actors/messaging/retry.hpp"

#include "actors/messaging/actor_fibers.hpp"
#include "actors/messaging/readiness.hpp"

#include <algorithm>

namespace troupe {

outcome<void> retry_when_unblocked(const services& with, std::initializer_list<fault> refusals,
                                   std::optional<std::chrono::nanoseconds> patience,
                                   const std::function<outcome<void>()>& attempt) {
  using namespace std::chrono_literals;
  constexpr auto longest_spacing = 1000ms; // other work can signal all the time, and so can the attempt itself
  constexpr auto longest_wait = 2s;        // nothing signals that a full queue has room again

  auto& unblocked = with.ready->unblocked;
  std::optional<std::chrono::steady_clock::time_point> first_refused_at;
  for (auto spacing = 10ms;; spacing = std::min(2 * spacing, longest_spacing)) {
    const auto seen = unblocked.version();
    auto result = attempt();
    if (result || !std::ranges::contains(refusals, result.error().code)) return result;
    const auto now = std::chrono::steady_clock::now();
    if (!first_refused_at) first_refused_at = now;
    if (patience && now - *first_refused_at >= *patience) return result;
    pause_for(spacing);
    unblocked.wait_until([&] { return unblocked.version() != seen; }, longest_wait);
  }
}

} // namespace troupe
