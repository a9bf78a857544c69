#pragma once

#include "backends/storage/volume_labels.hpp"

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
  std::string origin = {};              // of a snapshot: see volume_streams::origin_of
  config_map options = {};
  uint64_t size = 0;                     // the limit or size that `files` was last given
  std::optional<std::string> idmap = {}; // see root_mount
  bool is_iso = false;
  bool is_frozen = false;        // a snapshot, or a sealed image
  bool is_pending = false;       // written before its parts were created: valid only if they all exist
  bool needs_uuid = false;       // a btrfs that still has the UUID of its origin
  bool has_foreign_name = false; // an image of LXD, whose parts keep their names

  std::vector<std::string> parts() const;
};

/// An entry as JSON, and back. nullopt: the text is no entry.
std::string entry_text(const volume_entry& entry);
std::optional<volume_entry> parse_entry(const std::string& text);

/// Where a managed pool stores the entries of its volumes. One thread at a time may write.
class catalog {
public:
  virtual ~catalog() = default;
  virtual volume_labels labels() const = 0;
  /// Records the pool's UUID last.
  virtual outcome<void> create(std::string_view pool_uuid) = 0;
  /// Empty: no catalog is there. Does not block.
  virtual std::string pool_uuid() const = 0;

  virtual outcome<std::vector<std::pair<volume_id, volume_entry>>> read() = 0;
  virtual outcome<void> write(const volume_id& id, const volume_entry& entry) = 0;
  virtual outcome<void> move(const volume_id& from, const volume_id& to) = 0;
  virtual outcome<void> remove(const volume_id& id) = 0;
  /// Makes the changes of that kind's entries durable.
  virtual outcome<void> sync(const std::string& kind) = 0;

  /// Whether other cluster members can take volumes out of it. A change of an entry that is gone then fails.
  virtual bool is_shared() const { return false; }
  /// Of a shared catalog. nullopt: it has no such volume.
  virtual outcome<std::optional<volume_entry>> read_one(const volume_id&) { return std::nullopt; }
  /// Of a shared catalog: the entry no longer counts as a user of the part. True: no volume of any member has it.
  virtual outcome<bool> drop_reference(const volume_entry&, const std::string&) { return false; }
};

/// A catalog in a small file system of the pool. Each volume is a symbolic link KIND/NAME whose text is its entry: a
/// link is written atomically, and one sync of its directory makes it durable. Stateless.
class link_catalog final : public catalog {
public:
  explicit link_catalog(std::string directory) : directory_{std::move(directory)} {}

  volume_labels labels() const override { return volume_labels{directory_ + "/labels"}; }
  outcome<void> create(std::string_view pool_uuid) override;
  std::string pool_uuid() const override;
  outcome<std::vector<std::pair<volume_id, volume_entry>>> read() override;
  outcome<void> write(const volume_id& id, const volume_entry& entry) override;
  outcome<void> move(const volume_id& from, const volume_id& to) override;
  outcome<void> remove(const volume_id& id) override;
  outcome<void> sync(const std::string& kind) override;

private:
  std::string path_of(const volume_id& id) const { return directory_ + '/' + id.kind + '/' + id.name; }

  std::string directory_;
};

} // namespace troupe
