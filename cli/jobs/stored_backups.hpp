#pragma once

#include "cli/remote/remote.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

/// The backups in the repository of one job.
struct stored_backups {
  remote on;
  std::string path;                         // of their collection
  nlohmann::json all = {};                  // oldest first
  std::vector<std::string> unreadable = {}; // IDs of damaged backups, which are not in `all`

  /// Lists those of the host that the option --host names, or of all hosts.
  static outcome<stored_backups> list(const invocation& call, remote on, const std::string& job);
  std::string url(const nlohmann::json& backup, const std::string& below = "", const std::string& query = "") const;
  /// Drops those after the time of the option --at.
  outcome<void> keep_until(const invocation& call);
  /// Drops the others, if any backup fits.
  void prefer(const std::function<bool(const nlohmann::json&)>& fits);
  /// `invalid` if two servers have stored them at the same time, as after a trial recovery. One may succeed the other.
  outcome<void> check_one_server() const;
  /// `invalid` unless all are of one host.
  outcome<void> check_one_host() const;
  /// `corrupt` if a backup is unreadable, because the latest one is then unknown.
  outcome<void> check_readable() const;
};

/// What a backup is of, as users type it: "web", "default/data" or "@config".
std::string subject_of_backup(const nlohmann::json& backup);

/// Prints the list "created" of an operation that has restored the configuration.
void print_created_resources(const nlohmann::json& titles, bool is_dry);

/// "2026-01-31", "2026-01-31 14:00" and the like in local time, or RFC 3339. Returns the last nanosecond that it
/// covers.
outcome<int64_t> parse_typed_time(std::string_view typed);

} // namespace troupe
