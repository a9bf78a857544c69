#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <utility>

namespace troupe::on_bus {

/// A call to a subscriber costs as much as dozens of events in it. While many subscribers get a steady stream, each
/// therefore collects events for a moment. A short burst is not delayed, and neither are the streams of a few.
class delivery_pacer {
public:
  using duration = std::chrono::milliseconds;
  /// Shared by the subscribers of a thread: how many were busy in this period and in the one before.
  struct load {
    int64_t period = 0;
    int current = 0, previous = 0;
  };

  /// How long to collect, for a subscriber that has waited `idle` for its next event.
  duration delay(load& all, duration now, duration idle) {
    calls_ = idle < pause ? calls_ + 1 : 0;
    if (calls_ < burst_calls) return {};
    auto period = now / period_length;
    if (all.period != period) all = {period, 0, all.period == period - 1 ? all.current : 0};
    if (std::exchange(counted_in_, period) != period) ++all.current;
    return std::clamp(duration{(std::max(all.current, all.previous) - few) / subscribers_per_ms}, {}, longest);
  }

private:
  static constexpr duration pause{50}, longest{250}, period_length{500};
  static constexpr int burst_calls = 4, few = 16, subscribers_per_ms = 2;

  int64_t calls_ = 0, counted_in_ = -1;
};

} // namespace troupe::on_bus
