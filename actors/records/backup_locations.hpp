#pragma once

#include "actors/records/location.hpp"

namespace troupe {

// The file of a backup stays on its member when the instance or custom volume moves. Downloads go to that member.

/// For the commit that moves `owner`, an instance or a custom volume: records where the files of its backups are.
void leave_backup_files(batch& into, const snapshot& records, const record_key& owner);
/// The member that has the file; 0: that of the backup's owner.
member_id member_with_backup(const snapshot& records, const record_key& backup);
/// The backups whose owners have left their files on that member.
std::vector<record_key> backups_left_on(const snapshot& records, member_id member);

/// Of table::counters, before LOCATION/FILE: files of deleted backups, which that member has yet to remove.
inline constexpr std::string_view deleted_backup_prefix = "deleted backup/";
/// The writes that make another member remove that file, if one has it.
std::vector<write> delete_left_file(const snapshot& records, std::string_view file);
/// For the forced removal of a member.
void forget_backups_left_on(batch& into, const snapshot& records, member_id member);

} // namespace troupe
