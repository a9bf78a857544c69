#pragma once

#include "actors/operations/saga.hpp"
#include "actors/records/trash_records.hpp"

#include <set>

namespace troupe {

/// Whether that project can put anything into the trash.
bool has_trash(const snapshot& records, std::string_view project);

/// The IDs of the custom volumes that these devices name now, by device.
config_map ids_of_disks(const snapshot& records, std::string_view project, const device_map& devices);

/// Fails unless the projects' quotas hold the present data of all these instances and volumes once more. Older entries
/// give way to them.
outcome<void> check_trash_holds(const snapshot& records, const std::set<record_key>& overwritten);

/// Changes a saga that deletes or overwrites an instance or custom volume, so that the data stays in the trash, if its
/// request or its project asks for that. Other sagas stay as they are.
outcome<void> keep_in_trash(const services& with, saga& plan);

/// Adds the end of the entry and of its data. `reason` is for the event.
void add_trash_deletion(saga& plan, const snapshot& records, schema::TrashEntry::Reader entry,
                        const std::string& reason);
/// Adds the removal of an entry whose volumes the saga restores.
void add_trash_restore(saga& plan, const snapshot& records, schema::TrashEntry::Reader entry);

/// The restore of an entry as `post.name`, in the header's project. It is planned by the actor that would create or
/// change the resource.
using restore_from_trash = envelope<schema::TrashRestore>;
struct restore_volume {
  std::string pool, name;
  restore_from_trash request;
  bool in_place = false;
};
outcome<trash_record> entry_to_restore(const snapshot& records, const restore_from_trash& request);
outcome<std::shared_ptr<saga>> plan_of(const snapshot& records, const restore_volume& request);

} // namespace troupe
