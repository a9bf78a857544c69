#pragma once

#include "actors/messaging/actor_fibers.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/networks/service_process.hpp"
#include "runtime/fiber_mutex.hpp"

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
/// The process outlives its keeper.
class service_keeper {
public:
  service_keeper(caf::event_based_actor* self, services& with, warning_kind warning, std::string project,
                 std::string url);

  void serve(service_spec spec);
  /// For a fiber: ends the process, also one that an earlier daemon started.
  void end(const std::string& note);
  /// Sends SIGHUP, as soon as the process handles it.
  void reload();
  /// It runs, or is about to.
  bool serves() const { return starting_.is_locked() || process_; }
  /// The process goes on, unwatched.
  void forget() { process_.reset(); }

private:
  using command_line = std::vector<std::string>;

  void start_if_needed();
  void start();
  void handle_exit(uint64_t launch, const child_exit& exit);
  void stop_outdated();
  void retry_later(const std::string& cause, bool has_exited);
  void clear_failure();
  /// Runs `action` after that time, unless another process has been launched since.
  void schedule(std::chrono::nanoseconds delay, std::function<void()> action);

  services& with_;
  warning_kind warning_;
  std::string project_, url_;
  service_spec spec_;
  command_line running_command_; // empty: the process was told to end
  process process_;
  fiber_mutex starting_;
  bool must_reload_ = false; // after the start
  uint64_t launches_ = 0;
  unsigned failures_ = 0;      // since a process last ran for a while
  std::string reported_cause_; // of the warning
  actor_fibers fibers_;
};

} // namespace troupe
