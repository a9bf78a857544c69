#pragma once

#include "backends/backup/repository.hpp"

namespace troupe {

/// Whose backups a job's retention may delete.
struct backup_owner {
  std::string host, job, server;
  int64_t created_at = 0; // of the job; a backup without a server's ID is its own if it is newer
  bool claims = false;    // also those of other servers

  bool has_names_of(const stored_backup& backup) const { return backup.of.host == host && backup.of.job == job; }
  bool owns(const stored_backup& backup) const;
};

/// Gives a backup without an ID that of the first backup with its origin. `all`: oldest first.
void link_histories(std::vector<stored_backup>& all);

bool has_retention(const config_map& job);

/// The rules that keep each of the owner's backups, by its ID: "last, daily". Empty: it has expired.
/// Each instance and volume has its own history. A pure function but for the time zone. `all`: oldest first.
config_map rules_that_keep(std::vector<stored_backup> all, const backup_owner& owner, const config_map& job,
                           int64_t now);

} // namespace troupe
