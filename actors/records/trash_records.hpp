#pragma once

#include "actors/records/records.hpp"
#include "messages/trash.capnp.h"

#include <set>

namespace troupe {

// An entry of the trash holds the records of an instance or custom volume, whose volumes stay in their pool. It belongs
// to the ID of its project, and outlives that project.

using trash_record = message<schema::TrashEntry>;

inline std::string trash_path(std::string_view id) { return "/1.0/trash/" + std::string{id}; }

/// The name that the entry's volume has, in place of the name of its instance or custom volume.
inline std::string name_in_trash(std::string_view id) { return "trash-" + std::string{id}; }
/// Empty unless the text ends with such a name.
std::string_view trash_id_in(std::string_view name);

std::optional<trash_record> find_in_trash(const snapshot& records, std::string_view id);
/// Oldest first.
std::vector<trash_record> all_trash(const snapshot& records);
/// This server's entries in that pool, and their volumes as steps name them.
std::vector<trash_record> own_trash_in(const snapshot& records, std::string_view pool);
std::set<std::string> volumes_in_trash(const snapshot& records, std::string_view pool);
/// The names of the entries on the local pools of a cluster member.
std::vector<std::string> local_trash_at(const snapshot& records, std::string_view location);

/// The name that its project has now; empty if that was deleted.
std::string project_of_entry(const snapshot& records, schema::TrashEntry::Reader entry);

/// The writes of its records under that name, its own first, and then those of their IDs.
std::vector<write> restored_records(schema::TrashEntry::Reader entry, const std::string& project,
                                    const std::string& name);

/// `verb`: created, restored or deleted.
message<schema::Event> trash_event(const snapshot& records, header head, schema::TrashEntry::Reader entry,
                                   const std::string& verb, config_map context = {});

} // namespace troupe
