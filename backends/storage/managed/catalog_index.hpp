#pragma once

#include "backends/storage/managed/catalog.hpp"
#include "backends/storage/managed/part_store.hpp"

#include <atomic>
#include <chrono>
#include <mutex>
#include <set>

namespace troupe {

/// A volume of a managed pool, in memory.
struct managed_volume : std::enable_shared_from_this<managed_volume> {
  // Guarded by the index.
  volume_id id;
  volume_entry entry;
  bool is_visible = true; // false while its parts are being cloned
  part_name title = {};   // of a snapshot

  std::atomic<size_t> holders = 0; // a hidden volume is not removed while it has any

  // Guarded by `attaching`.
  std::mutex attaching;
  std::atomic<size_t> users = 0;          // rises only under the lock
  std::atomic<bool> is_delegated = false; // containers know its parts by name until it is detached
  std::optional<root_mount> attached;
  std::optional<attached_part> files, disk;
  std::string link; // KIND/NAME in the pool's directory, which leads to its mount point

  // Only the thread that empties the trash uses these.
  std::optional<error> problem;
  std::chrono::steady_clock::time_point retry_at = {};
  std::chrono::seconds retry_after{0};
};
/// Counts as a holder until its last copy is destroyed.
using held_volume = std::shared_ptr<managed_volume>;

/// The catalog of a managed pool and its copy in memory. Changes are durable when they return, unless a comment says
/// otherwise. Thread-safe.
class catalog_index {
public:
  catalog_index(std::string pool, std::shared_ptr<catalog> stored)
      : pool_{std::move(pool)}, catalog_{std::move(stored)} {}

  catalog& stored() const { return *catalog_; }
  /// Reads the catalog. Pending entries whose parts `exist` not become hidden. Later calls only catch up with a shared
  /// one.
  outcome<void> load(const std::function<bool(const std::string& handle)>& exist);
  void unload();
  /// `wrong_state` unless the catalog is loaded and mounted.
  outcome<void> require_loaded() const;

  /// These four read a shared catalog again.
  outcome<std::vector<volume_id>> list();
  /// Null: there is no such volume.
  outcome<held_volume> find(const volume_id& id);
  /// The same with `not_found`.
  outcome<held_volume> require(const volume_id& id);
  /// Whether it exists; `already_exists` if it is another maker's.
  outcome<bool> is_made(const volume_id& id);
  /// As `find`, but from memory: it waits for no storage.
  held_volume peek(const volume_id& id) const;
  volume_entry entry_of(const held_volume& volume) const;
  volume_id id_of(const held_volume& volume) const;

  /// Adds a volume; `already_exists` if the name is taken. A pending one stays invisible until `confirm`.
  outcome<held_volume> add(const volume_id& id, volume_entry entry, bool sync = true);
  outcome<held_volume> add_hidden(volume_entry entry);
  outcome<void> confirm(const held_volume& volume);
  outcome<void> update(const held_volume& volume, const std::function<void(volume_entry&)>& change);
  outcome<void> rename(const volume_id& from, const volume_id& to);
  /// With a name in `as`: only if the volume still has that name and maker.
  outcome<void> hide(const held_volume& volume, const volume_id& as = {});

  void set_title(const held_volume& volume, part_name title);
  part_name title_of(const held_volume& volume) const;
  /// Volumes whose parts may have other names than they should, snapshots last, with those names.
  std::vector<std::pair<held_volume, part_name>> take_misnamed();
  /// `take_misnamed` returns it again, but it does not count for `has_work`.
  void postpone_name(const held_volume& volume);

  /// Hidden volumes without holders. These pointers do not count as holders.
  std::vector<std::shared_ptr<managed_volume>> trash() const;
  /// How many volumes have this part, those in the trash included.
  int references_to(const std::string& handle) const;
  /// Whether a part of this hidden volume may be removed, because no other volume has it.
  outcome<bool> give_up_part(const volume_entry& entry, const std::string& handle);
  /// Drops a hidden volume. Not durable: its parts are found missing again.
  outcome<void> forget(const std::shared_ptr<managed_volume>& volume);
  /// Whether volumes were hidden or renamed since the last `take_misnamed`, or a hidden one was held then.
  bool has_work() const;
  std::vector<held_volume> all() const;
  /// Reads an entry of a shared catalog again.
  outcome<void> catch_up(const volume_id& id);

private:
  using volume_ptr = std::shared_ptr<managed_volume>;
  using key = std::pair<std::string, std::string>;
  static key key_of(const volume_id& id) { return {id.kind, id.name}; }
  static held_volume hold(const volume_ptr& volume);
  volume_ptr lookup(const volume_id& id) const;
  void count_parts(const volume_entry& entry, int by);
  held_volume insert(const volume_id& id, volume_entry entry);
  outcome<void> move(const volume_ptr& volume, const volume_id& to);
  void set_entry(const volume_ptr& volume, volume_entry entry);
  void drop(const volume_ptr& volume);
  void adopt(const volume_id& id, std::optional<volume_entry> stored);
  outcome<void> catch_up();

  const std::string pool_;
  const std::shared_ptr<catalog> catalog_;
  // `writing_` is held while the catalog is accessed, and `mutex_` only for memory, so a catalog that hangs blocks no
  // reader. Volumes, their names and their entries change under both, and may be read under either.
  std::mutex writing_;
  mutable std::mutex mutex_;
  std::atomic<bool> is_loaded_ = false;
  mutable bool has_work_ = false;
  std::map<key, volume_ptr> volumes_;
  std::map<std::string, int> references_; // by handle: how many entries name the part
  std::set<key> misnamed_;
};

} // namespace troupe
