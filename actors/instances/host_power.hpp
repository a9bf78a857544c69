#pragma once

#include "actors/instances/instance_steps.hpp"
#include "actors/instances/instance_waves.hpp"
#include "actors/messaging/actor_fibers.hpp"

#include <set>

namespace troupe {

// Instances start and stop with the host, wave after wave (instance_waves.hpp). For the INSTANCES actor.

/// Of table::meta: who ran when the host was shut down, until the next daemon starts them.
inline constexpr const char* gone_down_key = "instances that went down with the host";

/// False while a pool of one of the instance's required disks is unavailable. `key`: PROJECT/NAME.
bool has_available_pools(const services& with, const std::string& key);

/// Whether a stopped instance only waits for its automatic start: after a boot of the host, or for the member's lease.
bool awaits_automatic_start(const snapshot& records, schema::InstanceSpec::Reader spec);

class host_power {
public:
  host_power(caf::event_based_actor* actor, troupe::services& services) : services_{services}, fibers_{actor} {}

  /// Starts the instances in the background. `cut_off`: those that ran when the host lost power or crashed. A start is
  /// tried three times, and then raises a warning. The next daemon tries again.
  void start_instances(std::set<std::string> cut_off);
  /// For a fiber: returns when all instances are down. The next daemon starts them again.
  void stop_instances();
  /// From `stop_instances` on. No instance may start then, because nothing would stop it.
  bool is_shutting_down() const { return is_shutting_down_; }

private:
  using wave_action = std::function<void(const std::string& id, std::chrono::seconds timeout)>;

  // These run on fibers.
  void run_waves(const std::vector<wave>& waves, const wave_action& action);
  void start_with_retries(const std::string& id, int attempts);
  void start_when_possible(const std::string& id, int64_t last_boot);
  void start_when_parent_appears(const std::string& id, int64_t last_boot);
  bool await_missing_parent(const std::string& id, std::optional<std::chrono::nanoseconds> timeout);
  void stop(const std::string& id, std::chrono::seconds timeout);
  outcome<void> shut_down(const to_instance& instance, const stop_options& options);
  void announce_shutdown(const std::string& running);
  outcome<void> change_state(const std::string& id, const envelope<schema::ChangeInstanceState>& request);

  troupe::services& services_;
  bool is_shutting_down_ = false;
  actor_fibers fibers_;
};

} // namespace troupe
