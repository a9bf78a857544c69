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
  /// The IDs of the instance or volume, and of the server or cluster. Empty in backups of format 17 and earlier.
  std::string id = {}, server = {};
  std::string set = {};        // the same for backups from one instant
  std::string project_id = {}; // empty in backups of format 20 and earlier

  /// The same for all backups of one name: "instance/default/c1". A valid relative path.
  std::string path() const;
};

/// The type of a snapshot that restic cannot read. Only its ID is known.
inline constexpr const char* unreadable_backup = "unreadable";

struct stored_backup {
  std::string id;
  int64_t created_at = 0; // ns
  backup_identity of;
  uint64_t size = 0; // of its files; 0: unknown
  bool is_pinned = false;
};

/// Succeeds if the repository exists and the password is right. `not_found`: it does not exist or cannot be reached.
outcome<void> open_repository(const restic_repository& repository, const cancel_token& stop);
outcome<void> create_repository(const restic_repository& repository, const cancel_token& stop);
/// `corrupt` if a key file accepts the password but does not decrypt the repository, as after two concurrent creations.
outcome<void> check_repository_keys(const restic_repository& repository, const cancel_token& stop);

/// Those of all jobs and hosts, oldest first. Includes the unreadable ones.
outcome<std::vector<stored_backup>> list_backups(const restic_repository& repository, const cancel_token& stop);

struct backup_content {
  std::vector<restic_mount> mounts;
  std::vector<std::string> excluded = {}; // patterns of paths in the snapshot
  uint64_t size = 0;                      // of its files; 0: unknown
  uint64_t bytes_max = UINT64_MAX;        // of the files' apparent size, because restic reads holes
};
/// Stores one snapshot, and leaves none if anything could not be read. Returns its ID, which may be shortened, and how
/// many bytes it has added to the repository.
outcome<std::pair<std::string, uint64_t>> store_backup(const restic_repository& repository, const backup_identity& of,
                                                       const backup_content& content, const progress_sink& progress,
                                                       const cancel_token& stop);

/// The one whose ID starts with `id`.
outcome<stored_backup> find_backup(const std::vector<stored_backup>& all, const std::string& id);
/// Deletes the backups with these full IDs. restic ignores one that is missing, and may ignore a refusal.
outcome<void> forget_in_repository(const restic_repository& repository, const std::set<std::string>& ids,
                                   const cancel_token& stop);
/// Frees the data that no backup uses. Without `repacks` it deletes only whole files, which needs little space.
outcome<void> prune_repository(const restic_repository& repository, bool repacks, const cancel_token& stop);
/// restic gives the backup another ID, so a deletion that was planned earlier misses it.
outcome<void> pin_backup(const restic_repository& repository, const std::string& id, bool is_pinned,
                         const cancel_token& stop);

outcome<void> add_password(const restic_repository& repository, const std::string& password, const cancel_token& stop);
/// Removes every key that accepts `password`, which must not be that of `repository`.
outcome<void> remove_password(const restic_repository& repository, const std::string& password,
                              const cancel_token& stop);
inline restic_repository with_password(restic_repository repository, const std::string& password) {
  repository.environment["RESTIC_PASSWORD"] = password;
  return repository;
}

/// Checks the structure, and reads that percentage of the data.
outcome<void> check_repository(const restic_repository& repository, int percent, const cancel_token& stop);

/// `invalid` unless it is a snapshot's ID, or at least its first eight digits.
outcome<void> check_backup_id(std::string_view id);

} // namespace troupe
