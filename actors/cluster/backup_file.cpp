#include "actors/cluster/backup_file.hpp"

#include "actors/records/members.hpp"
#include "persist/log_record.hpp"
#include "persist/migrations.hpp"
#include "persist/tables.hpp"
#include "runtime/base/sha256.hpp"

#include <kj/exception.h>

namespace troupe {
namespace {

constexpr std::string_view backup_heading = "Troupe cluster backup 1\n";
constexpr size_t checksum_line_size = 65;

outcome<cluster_backup> read_backup_message(schema::ClusterBackup::Reader backup) {
  if (backup.getFormat() > built_in_formats().newest.cluster)
    return fail(fault::newer_format, "The backup was made by a newer release; upgrade this server first");
  cluster_backup out{backup.getCreatedAt()};
  for (auto one : backup.getRecords()) {
    auto where = table_named(view(one.getTable()));
    if (!where || row_of(*where).where != scope::cluster)
      return fail(fault::invalid, "The backup has an unknown table: " + text(one.getTable()));
    out.tables[*where].emplace(to_string(one.getKey()), to_string(one.getValue()));
  }
  return out;
}

} // namespace

std::string encode_cluster_backup(const snapshot& records) {
  std::vector<std::tuple<const char*, std::string_view, std::string_view>> all;
  for (const table_row& row : all_tables())
    if (row.where == scope::cluster)
      records.scan(row.id, {}, [&](std::string_view key, std::string_view value) {
        all.emplace_back(row.name, key, value);
        return true;
      });
  auto backup = message<schema::ClusterBackup>::make([&](schema::ClusterBackup::Builder out) {
    out.setFormat(built_in_formats().newest.cluster);
    out.setCreatedAt(now_ns());
    auto list = out.initRecords(static_cast<unsigned>(all.size()));
    for (unsigned i = 0; auto& [name, key, value] : all) {
      list[i].setTable(name);
      list[i].setKey(to_data(key));
      list[i++].setValue(to_data(value));
    }
  });
  return (std::string{backup_heading} + sha256_hex(backup.bytes()) + '\n').append(backup.bytes());
}

const std::map<std::string, std::string>& cluster_backup::records_of(table where) const {
  static const std::map<std::string, std::string> none;
  auto found = tables.find(where);
  return found == tables.end() ? none : found->second;
}

outcome<cluster_backup> decode_cluster_backup(std::string_view bytes) try {
  if (!bytes.starts_with(backup_heading.substr(0, backup_heading.size() - 1)))
    return fail(fault::invalid, "The file is not a cluster backup; \"troupe cluster backup\" creates one");
  bytes.remove_prefix(std::min(bytes.size(), backup_heading.size()));
  if (bytes.size() < checksum_line_size || !bytes.starts_with(sha256_hex(bytes.substr(checksum_line_size))))
    return fail(fault::invalid, "The backup is damaged or incomplete: its checksum does not match");
  return message<schema::ClusterBackup>::from_bytes(bytes.substr(checksum_line_size)).read(read_backup_message);
} catch (const kj::Exception& damage) {
  return fail(fault::invalid, std::string{"The backup cannot be read: "} + damage.getDescription().cStr());
}

} // namespace troupe
