#pragma once

#include "actors/messaging/services.hpp"

#include <mutex>

namespace troupe {

/// Counts changes, so that work can wait for the next one instead of polling. Thread-safe.
class change_signal {
public:
  change_signal() = default;
  /// Each change is one of `broader` too.
  explicit change_signal(change_signal* broader) : broader_{broader} {}

  uint64_t version() const;
  /// Runs `then` once, as soon as the version is not `seen`. It must not block.
  void after_change(uint64_t seen, std::function<void()> then);
  void note_change();
  /// For a fiber. `is_ready` is checked now and after each change. False: the time is over.
  bool wait_until(const std::function<bool()>& is_ready, std::optional<std::chrono::nanoseconds> timeout = {});

private:
  change_signal* const broader_ = nullptr;
  mutable std::mutex lock_;
  uint64_t version_ = 0;
  std::vector<std::function<void()>> waiting_;
};

/// Reports changes of what this server is ready for: its standing in the cluster, its lease, the availability of its
/// pools, and its top-level actors.
class readiness : public change_signal {
public:
  readiness() : change_signal{&unblocked} {}

  // These are separate, because they are frequent.
  change_signal commits;
  change_signal unblocked; // a change of readiness, or a released pin: a refused request may succeed now
};

} // namespace troupe
