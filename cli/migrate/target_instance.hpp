#pragma once

#include "cli/migrate/source.hpp"
#include "cli/remote/remote.hpp"

namespace troupe {

/// The instance that a migration fills. Until `complete`, it cannot be started, and user.migrate.source names its
/// source.
struct target_instance {
  remote on;
  std::string name;
  std::vector<std::string> disks = {}; // the names of its devices, in the order of the source
  time_t created_at = 0;               // by the source's clock
  bool is_new = false;
  std::vector<std::string> planned = {}; // with --dry-run, which creates nothing: its keys and devices

  /// Creates it by the options of the command, or finds the one of an earlier run with the same `source_id`. Refuses
  /// any other instance. Adds to the source's notes.
  static outcome<target_instance> find_or_create(const invocation& call, const remote_name& where,
                                                 migration_source& from, const std::string& source_id);
  outcome<void> complete(const migration_source& from) const;
  std::string url(const char* below = "") const;
};

} // namespace troupe
