#pragma once

#include "actors/messaging/warnings.hpp"

namespace troupe {

/// Schedules the repairs of one network or instance, within its actor. Requests during a run share the next run. A
/// failed run is repeated with back-off, and raises a warning once it has failed for most of a second. The runs are
/// paced, so that a fight with another program costs little.
class repair_loop : public std::enable_shared_from_this<repair_loop> {
public:
  struct result {
    bool changed = false;
    std::string problem = {}; // empty: all is as it should be
  };
  using runner = std::function<void(std::function<void(const result&)> done)>;
  struct subject {
    warning_kind warning;
    std::string project, url;
  };

  repair_loop(services& with, caf::event_based_actor* self, subject about, runner run)
      : with_{with}, self_{self}, about_{std::move(about)}, run_{std::move(run)} {}

  void request();
  /// The same after the messages that are waiting, which may ask for it too.
  void request_soon();
  /// The same after a pause, unless a run starts earlier.
  void start_after(std::chrono::steady_clock::duration pause);
  /// The outcome of a run, or of other work that has applied the same state.
  void note(const std::string& problem);
  /// No more runs, and no warning.
  void stop();

private:
  using clock = std::chrono::steady_clock;
  void start();

  services& with_;
  caf::event_based_actor* self_;
  subject about_;
  runner run_;
  bool running_ = false, again_ = false, is_requested_ = false;
  std::optional<clock::time_point> due_; // of the timer that counts
  clock::time_point last_change_;
  clock::duration pace_{};
  std::optional<clock::time_point> failing_since_;
  std::string warned_;
};

} // namespace troupe
