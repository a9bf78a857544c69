#pragma once

#include "actors/records/records.hpp"
#include "backends/storage/storage_driver.hpp"

#include <functional>

namespace troupe {

// A volume's name may go from one instance or custom volume to another at any moment: by a rename, a deletion, a
// creation. Whose the volume is that has it now two things say: a record of that name, and the volume's mark, which
// names the operation that made or renamed it. What is done for an operation goes through here, so that it takes,
// takes back and destroys nothing but that one's own.

/// What is done in one pool for one operation. Blocks.
struct volume_work {
  const store& db;
  std::string pool;
  storage_driver& driver;
  std::string operation;
  bool recovered = false; // the operation began in an earlier daemon, perhaps of a release without marks
};

/// Whether an instance, a custom volume or an entry of the trash has that name in that pool.
bool has_record(const snapshot& records, std::string_view pool, const volume_id& volume);

/// Whether nobody knows the volume: no record, no operation that works on it or was to destroy it. Its record was lost,
/// or the pool comes from elsewhere.
bool is_lost(const snapshot& records, const std::string& pool, const storage_driver& driver, const volume_id& volume);

/// `make` gives the name, with the operation as maker, to a new volume or to another one. `already_exists` while it is
/// somebody's.
outcome<void> take_name(const volume_work& at, volume_id name,
                        const std::function<outcome<void>(const volume_id&)>& make);
/// The undo of that for a new volume and for a renamed one.
outcome<void> undo_making(const volume_work& at, const volume_id& volume);
outcome<void> undo_renaming(const volume_work& at, const volume_id& from, const volume_id& to);

// After an operation's commit. What has the name then may have been made since.

/// The volume of what the commit has removed.
outcome<void> destroy_forgotten(const volume_work& at, const volume_id& volume);
/// Before `replace_volume`: the volume stays under the name `as`.
outcome<void> keep_replaced(const volume_work& at, const volume_id& volume, const volume_id& by, const volume_id& as);
/// One volume takes the place of another, which its instance or custom volume had until now.
outcome<void> replace_volume(const volume_work& at, const volume_id& volume, const volume_id& by);

// Before a pool goes.

/// Destroys what nobody uses: unpacked images, and what undoings and deletions have left. `in_use`: a volume is left,
/// perhaps one whose record was lost.
/// `for_good`: the pool has no record any more, so that no operation can commit what it has made there.
outcome<void> vacate_pool(const volume_work& at, bool for_good);

} // namespace troupe
