#pragma once

#include "backends/backup/restic.hpp"
#include "backends/image/archives.hpp"

#include <set>

namespace troupe {

/// What a backup is of. It is stored in the tags and the host name of restic's snapshot.
struct backup_identity {
  std::string host, job;
  std::string type;                               // container, virtual-machine, custom or server
  std::string project = {}, pool = {}, name = {}; // only a custom volume has a pool
  /// Differs between namesakes. Empty in backups of release 1.0.39 and earlier.
  std::string origin = {};

  /// The same for all backups of one name: "instance/default/c1". A valid relative path.
  std::string path() const;
};

/// The type of a snapshot that restic cannot read. Only its ID is known.
inline constexpr const char* unreadable_backup = "unreadable";

struct stored_backup {
  std::string id;
  int64_t created_at = 0; // ns
  backup_identity of;
};

/// Succeeds if the repository exists and the password is right. `not_found`: it does not exist or cannot be reached.
outcome<void> open_repository(const restic_repository& repository, const cancel_token& stop);
outcome<void> create_repository(const restic_repository& repository, const cancel_token& stop);
/// `corrupt` if a key file accepts the password but does not decrypt the repository, as after two concurrent creations.
outcome<void> check_repository_keys(const restic_repository& repository, const cancel_token& stop);

/// Those of all jobs and hosts, oldest first. Includes the unreadable ones.
outcome<std::vector<stored_backup>> list_backups(const restic_repository& repository, const cancel_token& stop);

/// Stores the mounts as one snapshot, and leaves none if anything could not be read. Returns its ID and how many bytes
/// it has added to the repository. `bytes_max` limits the files' apparent size, because restic reads holes.
outcome<std::pair<std::string, uint64_t>> store_backup(const restic_repository& repository, const backup_identity& of,
                                                       const std::vector<restic_mount>& mounts, uint64_t bytes_max,
                                                       const progress_sink& progress, const cancel_token& stop);

struct retention_group {
  std::vector<stored_backup> kept, expired;
};
/// Returns what the options (--keep-daily=7, --group-by=paths) keep of the job's backups. Deletes nothing.
outcome<std::vector<retention_group>> plan_retention(const restic_repository& repository, const std::string& host,
                                                     const std::string& job, const std::vector<std::string>& options,
                                                     const cancel_token& stop);
/// Deletes the backups with these full IDs, and frees their space.
outcome<void> forget_backups(const restic_repository& repository, const std::set<std::string>& ids,
                             const cancel_token& stop);
outcome<void> delete_backup(const restic_repository& repository, const std::string& id, const cancel_token& stop);
/// Checks the structure, and reads that percentage of the data.
outcome<void> check_repository(const restic_repository& repository, int percent, const cancel_token& stop);

// These take an ID that a client has given, and a path in the snapshot: "/backup/index.yaml".

/// `invalid` unless it is a snapshot's ID, or at least its first eight digits.
outcome<void> check_backup_id(std::string_view id);
/// "file", "dir", "symlink" and so on. `not_found` if the backup has no such path.
outcome<std::string> type_in_backup(const restic_repository& repository, const std::string& id, const std::string& path,
                                    const cancel_token& stop);
/// Returns a file, or a directory as a tar archive. With an `output`, it is written there instead.
outcome<std::string> read_from_backup(const restic_repository& repository, const std::string& id,
                                      const std::string& path, const cancel_token& stop, int output = -1);

} // namespace troupe
