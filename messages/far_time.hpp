#pragma once

#include "messages/time.hpp"

#include <algorithm>
#include <chrono>

namespace troupe {

// A stored time is an Int64 of nanoseconds since 1970, which ends in April 2262. To reach the year 9999, the values
// from 2262-01-02 on count milliseconds instead. The order is kept, so stored times can be compared with each other and
// with the clock. Convert with these functions, not by multiplying, where a user chose the time.

inline constexpr int64_t far_start_seconds = 9'214'732'800; // 2262-01-02T00:00:00Z
inline constexpr int64_t last_second = 253'402'300'799;     // 9999-12-31T23:59:59Z

/// The stored time of `seconds` since 1970 plus `fraction_ns`. Saturates in the years 1677 and 9999.
constexpr int64_t time_of_seconds(int64_t seconds, int64_t fraction_ns = 0) {
  seconds = std::clamp(seconds, INT64_MIN / second_ns, last_second);
  if (seconds < far_start_seconds) return seconds * second_ns + fraction_ns;
  return far_start_seconds * second_ns + (seconds - far_start_seconds) * 1000 + fraction_ns / 1'000'000;
}

/// Seconds since 1970 of a stored time, rounded down.
constexpr int64_t seconds_of_time(int64_t time) {
  if (time < far_start_seconds * second_ns) return time / second_ns - (time % second_ns < 0 ? 1 : 0);
  return std::min(far_start_seconds + (time - far_start_seconds * second_ns) / 1000, last_second);
}

/// The longest that a timer waits. Adding it to a clock cannot overflow.
inline constexpr std::chrono::seconds longest_wait = std::chrono::years{100};

/// A number of seconds that a user gave, as a duration that is safe to convert to nanoseconds. Negative ones become -1.
constexpr std::chrono::seconds bounded_wait(int64_t seconds) {
  return std::chrono::seconds{std::clamp<int64_t>(seconds, -1, longest_wait.count())};
}

} // namespace troupe
