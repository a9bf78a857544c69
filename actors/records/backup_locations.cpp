#include "actors/records/backup_locations.hpp"

#include "messages/backup.capnp.h"

namespace troupe {
namespace {

constexpr const char* left_file_prefix = "backup file/"; // of table::counters; the value is a location

std::string left_file_key(const snapshot& records, const record_key& backup) {
  auto bytes = *records.get(backup.first, backup.second);
  auto key = [](auto spec) { return left_file_prefix + text(spec.getFile()); };
  return backup.first == table::backups ? message<schema::BackupSpec>::from_bytes(bytes).read(key)
                                        : message<schema::VolumeBackupSpec>::from_bytes(bytes).read(key);
}

} // namespace

void leave_backup_files(batch& into, const snapshot& records, const record_key& owner) {
  auto where = owner.first == table::instances ? table::backups : table::volume_backups;
  auto location = location_in(owner.first, *records.get(owner.first, owner.second));
  for (const auto& key : keys_of(records, where, owner.second + '/')) {
    if (member_with_backup(records, {where, key}) != 0) continue;
    into.conditions.push_back(unchanged(records, where, key));
    into.writes.push_back({table::counters, left_file_key(records, {where, key}), location});
  }
}

member_id member_with_backup(const snapshot& records, const record_key& backup) {
  if (!records.get(backup.first, backup.second)) return 0;
  auto location = records.get(table::counters, left_file_key(records, backup));
  return location ? member_at(*location) : 0;
}

std::vector<record_key> backups_left_on(const snapshot& records, member_id member) {
  std::vector<record_key> out;
  for (auto where : {table::backups, table::volume_backups})
    for (const auto& key : keys_of(records, where))
      if (member_with_backup(records, {where, key}) == member) out.emplace_back(where, key);
  return out;
}

std::vector<write> delete_left_file(const snapshot& records, std::string_view file) {
  auto key = std::string{left_file_prefix}.append(file);
  auto location = records.get(table::counters, key);
  if (!location) return {};
  std::vector out{erase(table::counters, key)};
  if (find_member(records, member_at(*location)))
    out.push_back(
        {table::counters, std::string{deleted_backup_prefix}.append(*location).append("/").append(file), "true"});
  return out;
}

void forget_backups_left_on(batch& into, const snapshot& records, member_id member) {
  for (const auto& backup : backups_left_on(records, member))
    into.writes.insert(into.writes.end(),
                       {erase(backup.first, backup.second), erase(table::counters, left_file_key(records, backup))});
}

} // namespace troupe
