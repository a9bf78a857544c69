#pragma once

#include "cli/takeover/old_server.hpp"
#include "messages/unique_fd.hpp"

namespace troupe {

/// How far a takeover is. One that is interrupted before `starting` is undone, and a later one is completed.
enum class takeover_phase : uint8_t {
  none,
  preparing, // Troupe gets projects and images; the old server runs
  switching, // the old server is stopped, and Troupe gets its pools
  starting,  // Troupe has everything, and starts the instances
  done,
  releasing,  // of an undo: the instances stop. It can still be abandoned
  returning,  // Troupe drops its records, and the old server gets its pools
  restarting, // the old server starts
};
NLOHMANN_JSON_SERIALIZE_ENUM(takeover_phase, {{takeover_phase::none, "none"},
                                              {takeover_phase::preparing, "preparing"},
                                              {takeover_phase::switching, "switching"},
                                              {takeover_phase::starting, "starting"},
                                              {takeover_phase::done, "done"},
                                              {takeover_phase::releasing, "releasing"},
                                              {takeover_phase::returning, "returning"},
                                              {takeover_phase::restarting, "restarting"}})

/// The state of a takeover in DIR/takeover/. One process at a time has it.
class takeover_journal {
public:
  /// Waits until no other process has it.
  static outcome<takeover_journal> open(const std::string& state_directory);

  /// Stores all fields durably. `none` removes the journal.
  outcome<void> enter(takeover_phase next);
  takeover_phase phase() const { return phase_; }
  bool is_pending() const { return phase_ != takeover_phase::none && phase_ != takeover_phase::done; }
  const std::string& state_directory() const { return state_directory_; }
  std::string directory() const { return state_directory_ + "/takeover"; }
  server daemon() const { return server{state_directory_}; }

  old_server old;
  nlohmann::json inventory;  // as the daemon has reviewed it
  nlohmann::json own_server; // Troupe's config, certificates, groups and identity files from before
  nlohmann::json running;    // the instances to start

private:
  takeover_journal() = default;

  std::string state_directory_;
  unique_fd lock_;
  takeover_phase phase_ = takeover_phase::none;
};

} // namespace troupe
