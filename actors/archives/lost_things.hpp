#pragma once

#include "actors/instances/plans/instance_import.hpp"
#include "actors/storage/backup_index.hpp"
#include "backends/storage/volume_labels.hpp"

namespace troupe {

/// An instance or a custom volume that lies in a pool, and that no record tells of. Nothing of it was judged yet.
struct lost_thing {
  std::string pool, project, name;
  volume_id volume;
  bool labelled = false;                              // else only its name is known
  std::shared_ptr<const backup_index> instance;       // one of
  std::shared_ptr<const volume_index> custom;         // the two
  std::vector<found_instance::taken> snapshots;       // in the order of the index
  config_map own;                                     // of an instance: its volatile.*
  uint64_t id = 0;                                    // of an instance
  id_range ids = {};                                  // likewise
  std::vector<message<schema::ProfileSpec>> profiles; // as it had them
  std::vector<message<schema::NetworkSpec>> networks; // likewise
  std::optional<message<schema::ProjectSpec>> project_was;
  std::string resource_id;

  /// "container", "virtual-machine" or "volume", as LXD's client shows it.
  std::string type() const;
  std::string title() const {
    return type() + " \"" + name + "\" on pool \"" + pool + "\" in project \"" + project + '"';
  }
};

struct found_things {
  std::vector<lost_thing> lost;  // custom volumes first: instances name them
  std::vector<std::string> left; // what cannot come back, and why: sentences
};

/// The well-formed volatile.* keys by which the host and the guest know an instance.
config_map identity_keys(const nlohmann::json& config);

/// As `found_instance` and `import_volume_backup` name a volume.
std::string volume_words(const volume_id&);

/// Blocks. The pool is up; it may have no record.
outcome<found_things> find_lost_things(const store& db, const std::string& pool, storage_driver& driver);

/// All instances and custom volumes of the pool, also those with a record. Each has only its snapshots that have no
/// record. One whose label is damaged has only its place and name. Blocks.
outcome<std::vector<lost_thing>> read_all_things(const store& db, const std::string& pool, storage_driver& driver);

/// What the pool's label says of the pool: description and config. Nothing: it has none.
std::optional<message<schema::PoolSpec>> pool_as_it_was(const volume_labels& labels);

} // namespace troupe
