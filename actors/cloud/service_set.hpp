#pragma once

#include "actors/networks/service_process.hpp"
#include "runtime/state_dir.hpp"

#include <atomic>
#include <chrono>
#include <map>
#include <set>

namespace troupe::cloud {

/// The cloud's processes on this host, by name. They outlive the daemon, and the next one adopts them. One thread at a
/// time; all calls block.
class service_set {
public:
  /// `on_exit` runs on the loop's thread whenever one of them has ended.
  service_set(loop& io, const state_dir& dir, std::function<void()> on_exit = {});

  /// The directory with a note for each process. It exists while the host has anything of a cloud.
  const std::string& directory() const { return notes_; }

  /// Starts the process unless it runs with that command. `before_start` runs before each start.
  /// fault::unavailable: it exits again and again, and is restarted with back-off by later calls.
  outcome<void> keep(const std::string& name, const std::vector<std::string>& command,
                     const std::function<outcome<void>()>& before_start = {});
  /// For how long it has been running under this daemon; zero if it does not run.
  std::chrono::nanoseconds uptime(const std::string& name) const;
  /// Ceph has seen this run of an OSD up. After three such runs have ended in half an hour, `keep` pauses for as long,
  /// so that Ceph copies the data elsewhere.
  void note_serving(const std::string& name) { services_[name].has_served = true; }
  void forget_crashes();
  /// Stops those for which `stops` is true: first the clients of a service, then the service.
  void stop_if(const std::function<bool(const std::string& name)>& stops);

private:
  using clock = std::chrono::steady_clock;
  struct service {
    process running;
    std::vector<std::string> command;
    std::shared_ptr<std::atomic<bool>> has_ended;
    clock::time_point started, not_before;
    unsigned early_exits = 0; // in a row
    bool has_served = false;
    std::vector<clock::time_point> crashes;
  };

  loop& io_;
  std::string notes_;
  std::function<void()> on_exit_;
  std::map<std::string, service> services_;
};

} // namespace troupe::cloud
