#pragma once

#include "backends/storage/storage_driver.hpp"

namespace troupe {

/// The kind of volumes that are deleted, unfinished or temporary. Their name is their key.
inline constexpr const char* hidden_kind = "trash";

/// What a managed pool records of a volume.
struct volume_entry {
  std::string key; // a UUID that stays when the volume is renamed
  std::string maker = {};
  std::string files = {}, disk = {};    // handles of its parts
  std::vector<std::string> others = {}; // more parts that are deleted with it
  std::string file_system = {};         // on `files`; empty: that part is a file system itself
  config_map options = {};
  uint64_t size = 0;                     // the limit or size that `files` was last given
  std::optional<std::string> idmap = {}; // see root_mount
  bool is_iso = false;
  bool is_frozen = false;  // a snapshot, or a sealed image
  bool is_pending = false; // written before its parts were created: valid only if they all exist
  bool needs_uuid = false; // a btrfs that still has the UUID of its origin

  std::vector<std::string> parts() const;
};

/// The volumes of a managed pool, in a small file system of that pool. Each is a symbolic link KIND/NAME whose text is
/// its entry as JSON: a link is written atomically, and one sync of its directory makes it durable.
/// Stateless. One thread at a time may write.
class catalog {
public:
  explicit catalog(std::string directory) : directory_{std::move(directory)} {}

  const std::string& directory() const { return directory_; }
  std::string labels() const { return directory_ + "/labels"; }
  /// Creates its directories, and records the pool's UUID last.
  outcome<void> create(std::string_view pool_uuid) const;
  /// Empty: no catalog is there.
  std::string pool_uuid() const;

  outcome<std::vector<std::pair<volume_id, volume_entry>>> read() const;
  outcome<void> write(const volume_id& id, const volume_entry& entry) const;
  outcome<void> move(const volume_id& from, const volume_id& to) const;
  outcome<void> remove(const volume_id& id) const;
  /// Makes the changes of that kind's entries durable.
  outcome<void> sync(const std::string& kind) const;

private:
  std::string path_of(const volume_id& id) const { return directory_ + '/' + id.kind + '/' + id.name; }

  std::string directory_;
};

} // namespace troupe
