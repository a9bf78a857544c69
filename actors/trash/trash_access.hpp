#pragma once

#include "actors/records/trash_records.hpp"

namespace troupe {

// The permissions on a single resource end with its deletion, so those on all instances or volumes of the project
// count. The entries of a deleted project are the administrators'.

/// `verb`: view, create, edit or delete. fault::not_found for a caller who may not view it.
outcome<trash_record> trash_entry_for(const snapshot& records, const principal& who, std::string_view id,
                                      const std::string& verb);

/// With the present names of its project and member.
trash_record shown_trash_entry(const snapshot& records, const trash_record& entry);
/// Those that the caller may view, oldest first. An empty project means all.
std::vector<trash_record> shown_trash(const snapshot& records, const principal& who, const std::string& project);

} // namespace troupe
