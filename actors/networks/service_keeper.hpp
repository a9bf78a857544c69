#pragma once

#include "actors/messaging/warnings.hpp"
#include "actors/networks/service_process.hpp"

#include <optional>

namespace troupe {

struct service_spec {
  std::vector<std::string> command = {}; // empty: no process is needed
  std::string note = {};                 // the file that tells the next daemon about the process
  std::function<outcome<void>()> check_free = [] { return outcome<void>{}; };
  std::function<std::string_view(int exit_code)> reason = [](int) { return std::string_view{}; };
};

/// Keeps one service running, such as the dnsmasq of a network. The process is restarted when its arguments change and
/// when it ends, and there is a warning while none runs. Part of an actor; nothing here blocks it.
class service_keeper : public std::enable_shared_from_this<service_keeper> {
public:
  service_keeper(services& with, caf::event_based_actor* self, warning_kind warning, std::string project,
                 std::string url);

  void serve(service_spec spec);
  /// Ends the process, also one that an earlier daemon started; then `then`.
  void end(const std::string& note, std::function<void()> then);
  /// Sends SIGHUP, as soon as the process handles it.
  void reload();
  /// It runs, or is about to.
  bool serves() const { return starting_ || process_; }
  /// The process goes on, unwatched.
  void forget() { process_.reset(); }

private:
  using command_line = std::vector<std::string>;

  void run();
  void enter_started(command_line command, outcome<process> done);
  void on_ended(uint64_t life, const child_exit& how);
  void lives(); // for a while now, or need not any more
  void make_room();
  void try_later(const std::string& why, bool ended = false);

  services& with_;
  caf::event_based_actor* self_;
  warning_kind warning_;
  std::string project_, url_;
  service_spec spec_;
  command_line command_; // of the process that shall run
  command_line runs_;    // of the one that does; empty: it was told to end
  process process_;
  bool starting_ = false, must_reload_ = false;
  uint64_t life_ = 0; // of the process: what is told of an earlier one comes too late
  std::optional<child_exit> ended_early_;
  unsigned failures_ = 0; // since it lived for a while
  std::string told_;      // why it does not run
  std::vector<std::function<void()>> when_started_;
};

} // namespace troupe
