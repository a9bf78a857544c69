#pragma once

#include "messages/unique_fd.hpp"
#include "tests/sim/world.hpp"

#include <map>
#include <memory>

namespace troupe::sim {

struct daemon;
/// An empty tmpfs, at the same path in each run.
inline const std::string root_directory = "/run/sim";

/// A guest, troupe-fence or a daemon of Ceph. They outlive the daemon.
struct host_process {
  std::string name; // of a guest: its instance's key
  unique_fd ended;  // stands in for its pidfd
  std::function<void()> at_exit;
};

struct host {
  explicit host(uint32_t number) : id{number} {}

  const uint32_t id; // also as a member
  const std::string name = 'm' + std::to_string(id), directory = root_directory + '/' + name;
  daemon* running = nullptr;
  std::string boot_id = "0";
  std::map<pid_t, host_process> processes;

  // Faults.
  duration clock_skew = {};
  bool is_disk_full = false, drivers_fail = false, crashes_in_write = false;
  uint64_t actor_kills = 0;
  uint64_t points_until_crash = 0, points_until_kill = 0; // see runtime/test_points.hpp
  std::map<std::string, std::function<void()>> at_point;  // each runs once

  pid_t start_process(const std::string& process_name, std::function<void()> at_exit);
  void end_process(pid_t pid);
  /// 0: there is none.
  pid_t find_process(const std::string& process_name) const;
  /// Ends the daemon and all other processes.
  void cut_power();
};

std::vector<host*>& hosts();
inline host& current_host() { return current_process()->on; }
inline const std::string fence_process = "troupe-fence";
inline bool is_guest(const host_process& one) { return one.name != fence_process && !one.name.starts_with('/'); }

/// Notifies the event loops that watch a descriptor which has become readable.
void notify_readable();

} // namespace troupe::sim
