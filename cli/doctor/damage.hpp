#pragma once

#include "cli/doctor/doctor.hpp"

#include <map>
#include <string>
#include <vector>

// The damage that faults of earlier releases have left, as far as the daemon raises no warning for it.
namespace troupe {

/// An instance of this host.
struct examined_instance {
  std::string project, name;
  bool is_running = false;
  nlohmann::json config, devices; // expanded

  std::string key() const { return project + '/' + name; }
  /// The words that name it in a command.
  std::string typed() const { return project == "default" ? name : name + " --project " + project; }
};

struct examined_server {
  std::string dir;
  std::string process; // the daemon's directory in /proc
  std::map<std::string, std::string> pool_drivers;
  std::map<std::string, examined_instance> instances; // by their keys
};

/// The first few names, and the number of the others.
std::string first_names(const std::vector<std::string>& names);

/// Applications that write to the same data, bind mounts that hide file systems, and outdated proxy processes.
outcome<void> examine_applications(diagnosis& found, const examined_server& server);
/// Backups, replicas and stored exports that may not restore.
outcome<void> examine_copies(diagnosis& found, const examined_server& server, const interrupt& stop);

/// Runs all these checks, and looks for routes that the host has taken from a guest.
void examine_damage(diagnosis& found, const std::string& dir, const interrupt& stop);

} // namespace troupe
