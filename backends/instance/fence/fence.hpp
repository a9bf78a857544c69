#pragma once

#include "backends/instance/lxc/cgroup_tree.hpp"
#include "messages/error.hpp"

#include <chrono>
#include <optional>
#include <string>

namespace troupe {

/// Until when instances on shared storage may run on this host, and which ones they are. Instances outlive the daemon,
/// so this is a folder, and the program troupe-fence ends them when the time is over. Stateless; calls touch the state
/// folder's disk.
///
///     until       a link whose text is the id of the host's boot and a time of its clock
///     inside/KEY  the instance may run, and has to end in time. The file has a length after it was killed for that.
///     watchdog    a link whose text is the watchdog that troupe-fence is to keep
///     armed       a link whose text is the one that it keeps, or why it cannot
class fence {
public:
  using time = std::chrono::milliseconds; // of CLOCK_BOOTTIME, which goes on while the host sleeps
  static time now();

  explicit fence(std::string folder) : folder_{std::move(folder)} {}
  const std::string& folder() const { return folder_; }
  std::string inside_folder() const { return folder_ + "/inside"; }

  /// nullopt: there is none, and instances run for as long as they like. One of an earlier boot is over.
  std::optional<time> deadline() const;
  bool is_closed() const;
  /// That there is one is on the disk afterwards. Its value need not be: after a power cut it is over.
  outcome<void> set_deadline(time until) const;
  outcome<void> lift() const;

  /// Before the instance starts. fault::unavailable: the fence is closed.
  outcome<void> admit(const std::string& key) const;
  void release(const std::string& key) const;

  enum class occupancy : uint8_t { empty, stopped, running }; // of the instances that were inside
  occupancy kill_inside(const lxc::cgroup_tree& groups) const;
  /// Whether the end of that instance, before its release, is the fence's doing.
  bool has_ended(const std::string& key) const;

  struct watchdog_setting {
    std::string device; // empty: none
    int seconds = 0;
    std::string pools = {};   // the directory in which the pools are mounted
    std::string problem = {}; // of a report: it is not armed
    bool operator==(const watchdog_setting&) const = default;
  };
  /// Settings of an earlier boot read as none.
  watchdog_setting wanted_watchdog() const { return read_setting("watchdog"); }
  outcome<void> want_watchdog(const watchdog_setting& wanted) const { return write_setting("watchdog", wanted); }
  watchdog_setting reported_watchdog() const { return read_setting("armed"); }
  outcome<void> report_watchdog(const watchdog_setting& now) const { return write_setting("armed", now); }

private:
  outcome<void> make_folders() const;
  bool write_link(const char* name, const std::string& text) const;
  watchdog_setting read_setting(const char* name) const;
  outcome<void> write_setting(const char* name, const watchdog_setting& setting) const;

  std::string folder_;
};

} // namespace troupe
