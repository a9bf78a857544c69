#include "actors/archives/archives.hpp"
#include "actors/records/volume_records.hpp"
#include "actors/storage/backup_files.hpp"
#include "actors/storage/volume_backup.hpp"
#include "actors/storage/volume_import.hpp"
#include "actors/storage/volume_snapshots.hpp"
#include "runtime/base/size.hpp"

namespace troupe {
namespace {

volume_backup volume_backup_record(const saga_step& step, uint64_t size) {
  return volume_backup::make([&](schema::VolumeBackupSpec::Builder b) {
    b.setName(std::string{get(step.args, "backup")});
    b.setCreatedAt(now_ns());
    b.setExpiresAt(std::strtoll(std::string{get(step.args, "expires_at")}.c_str(), nullptr, 10));
    b.setVolumeOnly(is_true(get(step.args, "volume_only")));
    b.setFile(std::string{get(step.args, "file")});
    b.setSize(size);
  });
}

// The disk that came has the size that was judged.
outcome<void> settle_disk(storage_driver& driver, const volume_id& disk, std::string_view size) {
  auto done = driver.limit_volume(disk, parse_size(size).value_or(0));
  if (!done && done.error().code == fault::invalid)
    return fail(fault::invalid, "The disk in the backup is larger than the size in its index");
  return done;
}

} // namespace

outcome<step_done> pack_volume(const services& with, const step_act& act, const progress_sink& progress,
                               const cancel_token& stop) {
  auto args = act.step().args;
  auto records = with.db.read();
  volume_place of{std::string{get(args, "project")}, std::string{get(args, "pool")}, std::string{get(args, "name")}};
  auto record = find_volume(records, of);
  if (!record) return tl::unexpected{record.error()};
  auto driver = driver_of_pool(with, of.pool);
  if (!driver) return tl::unexpected{driver.error()};
  auto snapshots = is_true(get(args, "volume_only")) ? std::vector<volume_snapshot>{} : snapshots_of(records, of);
  std::vector<archive_part> parts;
  auto index = record->read([&](auto volume) { return describe_volume(records, volume, snapshots); });
  parts.push_back(text_part("backup/index.yaml", std::move(index))); // first: readers look no further
  auto kind = is_disk(content_of(*record)) ? backup_kind::disk : backup_kind::volume;
  for (auto& taken : snapshots) {
    auto name = taken.read([](auto s) { return text(s.getName()); });
    if (auto added = add_volume(parts, **driver, kind, name, volume_of(taken)); !added)
      return tl::unexpected{added.error()};
  }
  if (auto added = add_volume(parts, **driver, kind, "", get(args, "from")); !added)
    return tl::unexpected{added.error()};
  auto size = write_backup(with, act.step(), std::move(parts), progress, stop);
  if (!size) return tl::unexpected{size.error()};
  step_result result;
  result.more.writes.push_back(
      put(volume_backups_table, volume_backup_key(of, get(args, "backup")), volume_backup_record(act.step(), *size)));
  return result;
}

outcome<step_done> unpack_volume(const services& with, const step_act& act, const progress_sink& progress,
                                 const cancel_token& stop) {
  auto from = input_of<started_volume_import>(act);
  if (!from) return fail(fault::internal, "The uploaded file no longer exists");
  auto driver = driver_of_pool(with, act.arg("pool"));
  if (!driver) return tl::unexpected{driver.error()};
  std::vector<root_mount> lent;
  std::vector<backup_target> targets;
  for (auto& [tree, volume] : from->targets) {
    auto into = (*driver)->use(volume_named(volume));
    if (!into) return tl::unexpected{into.error()};
    targets.push_back({tree, into->path});
    lent.push_back(std::move(*into));
  }
  auto unpacked = unpack_backup(from->kind, *from->file, targets, progress, &stop);
  if (!unpacked) return tl::unexpected{unpacked.error()};
  if (from->kind == backup_kind::disk) {
    auto disk = volume_named(from->targets.front().second);
    if (auto good = settle_disk(**driver, disk, act.arg("size")); !good) return tl::unexpected{good.error()};
  }
  return step_done{};
}

} // namespace troupe
