#pragma once

#include "actors/operations/saga.hpp"

// The steps of sagas that concern an instance. messages/instance_steps.capnp has their arguments.

namespace troupe {

/// The instance that a request or a step is for.
struct to_instance {
  std::string project, name;
};

/// `key`: PROJECT/NAME.
to_instance instance_with_key(std::string_view key);

/// How an instance is stopped. Unless the stop is forced, the guest gets its stop signal and has time to shut down.
struct stop_options {
  bool force = false;
  int64_t timeout_s = -1;       // negative: no limit; with `kill_on_timeout`, the instance's grace period
  bool kill_on_timeout = false; // otherwise the stop fails then, and the guest keeps running
  bool keeps_ephemeral = false; // otherwise an ephemeral instance is deleted
};

inline constexpr stop_options forced_stop{.force = true};
/// The stop that the server itself asks for. It always ends the guest, but only after the grace period.
inline constexpr stop_options graceful_stop{.kill_on_timeout = true};
/// The same for an instance that the server will start again.
inline constexpr stop_options temporary_stop{.kill_on_timeout = true, .keeps_ephemeral = true};

/// `action`: stop, restart, restore or abandon.
saga_step halt_step(const to_instance& whom, const stop_options& options, const std::string& action = "stop");
/// The stop of an instance that moves to another member. It is refused once that move has ended.
saga_step departure_halt_step(const to_instance& whom);

/// `action`: start or restart.
saga_step boot_step(const to_instance& whom, const std::string& action, bool from_state = false);
/// A boot after the commit, which a crash may repeat. If it fails, the commit stands.
saga_step boot_after_commit_step(const to_instance& whom, bool from_state = false);
/// Resumes a VM that was paused for its saved state, and removes that state.
saga_step wake_step(const to_instance& whom);

/// `kind`: instance.hold or instance.release. `pauses`: the guest is paused, instead of only holding back its writes.
saga_step hold_step(std::string kind, const to_instance& whom, bool pauses);

/// Removes what the instance has outside of its volume. `renamed_to`: the key of the instance that gets its logs.
saga_step forget_step(const to_instance& whom, schema::InstanceType type, const std::string& renamed_to = "");
/// Announces a VM that arrives by live migration, and runs before it has a record.
saga_step expect_step(const to_instance& whom);

} // namespace troupe
