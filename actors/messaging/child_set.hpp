#pragma once

#include "actors/messaging/services.hpp"
#include "actors/messaging/supervised_actor.hpp"

#include <deque>

namespace troupe {

/// The children of a top-level actor, by name: its instances, networks, pools, operations or sinks. They end with it.
///
/// The first restart of a child is immediate. Each further failure within a minute doubles a delay, during which the
/// new actor's messages wait. A child that exceeds the budget waits for a minute, and raises a warning. The parent must
/// handle `resume`.
class child_set {
public:
  static constexpr size_t restart_budget = 8;
  static constexpr std::chrono::seconds restart_period{60};
  static constexpr std::chrono::milliseconds first_delay{25};

  child_set(caf::event_based_actor* parent, const services& with, std::string kind)
      : parent_{parent}, with_{with}, kind_{std::move(kind)} {}

  /// Call it once, when the set has its final address. `ended` runs when a child has ended without `stop`, and decides
  /// whether to start it again.
  void supervise(std::function<void(const std::string& name, bool failed)> ended);
  /// `entity`: the resource that the child works on, if that is not KIND/NAME.
  caf::actor start(const std::string& name, actor_start behavior, const std::string& entity = {});
  /// Null if it does not run.
  caf::actor find(const std::string& name) const;
  /// Whether the child has not started yet, because it waits after a failure.
  bool is_delayed(const std::string& name) const;
  /// Ends the child, and forgets its failures.
  void stop(const std::string& name);
  /// The same for a child that ends by itself.
  void forget(const std::string& name);
  const std::map<std::string, caf::actor>& all() const { return running_; }

private:
  struct history {
    uint64_t restarts = 0;
    std::deque<caf::actor_clock::time_point> failures; // within the last period
    caf::actor_clock::time_point delayed_until;
  };
  void record_failure(const std::string& name, const caf::error& why);
  std::chrono::milliseconds delay_of(const std::string& name);

  caf::event_based_actor* parent_;
  const services& with_;
  std::string kind_;
  std::map<std::string, caf::actor> running_;
  std::map<caf::actor_id, std::string> names_;
  std::map<std::string, history> failed_;
};

} // namespace troupe
