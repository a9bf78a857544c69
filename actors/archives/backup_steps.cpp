#include "actors/archives/archives.hpp"
#include "actors/archives/unpacked_size.hpp"
#include "actors/instances/plans/instance_import.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/storage/backup_files.hpp"
#include "actors/storage/backup_volumes.hpp"
#include "actors/storage/found_volume.hpp"
#include "backends/instance/qemu/guest_hardware.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/size.hpp"

#include <iterator>

namespace troupe {
namespace {

template <class Spec>
message<Spec> with_disk_idmap(const message<Spec>& record, const std::string& idmap) {
  auto config = config_in(record);
  config.insert_or_assign("volatile.last_state.idmap", idmap);
  return with_config(record, config);
}

// LXD 5.0.2 refuses the key, and an import or a restore sets a new ID anyway.
template <class Spec>
message<Spec> without_generation_id(const message<Spec>& record) {
  auto config = config_in(record);
  config.erase(qemu::generation_key);
  return with_config(record, config);
}

// LXD reads backup.yaml from the volume that it has received.
outcome<void> copy_with_description(storage_driver& driver, const volume_id& from, const volume_id& to,
                                    const std::string& description) {
  auto fill = [&](new_volume& into) -> outcome<void> {
    auto path = into.directory() + "/backup.yaml";
    unlink(path.c_str());
    auto file = TRY(open_path(path, O_WRONLY | O_CREAT | O_EXCL));
    return write_all(file.get(), description, path);
  };
  return driver.fill_volume(to, fill, {.base = from});
}

outcome<std::vector<archive_part>> parts_of(const services& with, storage_driver& driver, const step_act& act,
                                            spec_record instance) {
  auto records = with.db.read();
  bool optimized = is_true(act.arg("optimized"));
  bool machine = instance.read([](auto i) { return i.getType() == schema::InstanceType::VIRTUAL_MACHINE; });
  auto kind = machine ? backup_kind::machine : backup_kind::container;
  std::vector<snapshot_record> snapshots;
  if (!is_true(act.arg("instance_only"))) snapshots = snapshots_of(records, act.arg("project"), act.arg("name"));
  std::vector<backup_volume> volumes;
  volumes.reserve(snapshots.size() + 1);
  for (auto& taken : snapshots)
    volumes.push_back({taken.read([](auto s) { return text(s.getName()); }), volume_named(volume_of(taken))});
  volumes.push_back({"", volume_named(act.arg("from"))});
  if (optimized && !machine) {
    TRY(read_idmaps(driver, kind, volumes));
    for (size_t i = 0; i < snapshots.size(); ++i) snapshots[i] = with_disk_idmap(snapshots[i], volumes[i].idmap);
    instance = with_disk_idmap(instance, volumes.back().idmap);
  }
  if (machine) {
    for (auto& taken : snapshots) taken = without_generation_id(taken);
    instance = without_generation_id(instance);
  }
  auto texts = instance.read(
      [&](auto is) { return describe_backup(records, is, snapshots, optimized, act.arg("version") == "2"); });
  if (auto described = volume_named(act.arg("described")); !described.name.empty()) {
    described.maker = act.operation();
    TRY(copy_with_description(driver, std::exchange(volumes.back().id, described), described, texts.description));
  }
  std::vector<archive_part> out;
  out.push_back(text_part("backup/index.yaml", std::move(texts.index))); // first: readers look no further
  if (!optimized)
    out.push_back(text_part("backup/" + backup_tree(kind) + "/backup.yaml", std::move(texts.description)));
  auto contents = TRY(optimized ? pack_streams(with, driver, kind, volumes) : pack_trees(driver, kind, volumes));
  std::ranges::move(contents, std::back_inserter(out));
  return out;
}

backup_record record_of(const saga_step& step, uint64_t size) {
  auto has = [&](std::string_view key) { return is_true(get(step.args, key)); };
  return backup_record::make([&](schema::BackupSpec::Builder b) {
    b.setName(std::string{get(step.args, "backup")});
    b.setCreatedAt(now_ns());
    b.setExpiresAt(std::strtoll(std::string{get(step.args, "expires_at")}.c_str(), nullptr, 10));
    b.setInstanceOnly(has("instance_only"));
    b.setContainerOnly(has("instance_only"));
    b.setOptimizedStorage(has("optimized"));
    b.setCompression(std::string{get(step.args, "compression")});
    b.setFile(std::string{get(step.args, "file")});
    b.setSize(size);
  });
}

// A disk becomes as large as it would be if it were new, and may be larger if nobody has named a size.
outcome<step_done> limit_imported(const services& with, storage_driver& driver, const step_act& act,
                                  const volume_id& volume) {
  if (act.arg("size").empty()) return step_done{};
  auto bytes = TRY(parse_size(act.arg("size")));
  if (volume.kind != "virtual-machines")
    return limit_unpacked_files(with, driver, act, volume, bytes,
                                "`troupe backup restore` takes a larger one with --device DEVICE,size=SIZE");
  auto limited = driver.limit_volume(volume, bytes);
  if (!limited && (limited.error().code != fault::invalid || act.arg("at_least") != "true"))
    return tl::unexpected{limited.error()};
  return step_done{};
}

} // namespace

outcome<step_done> pack_backup(const services& with, const step_act& act, const progress_sink& progress,
                               const cancel_token& stop) {
  auto step = act.step();
  auto project = get(step.args, "project"), name = get(step.args, "name");
  auto spec = load<schema::InstanceSpec>(with.db.read(), table::instances, in_project(project, name));
  if (!spec) return fail(fault::not_found, "Instance not found");
  auto driver = TRY(await_driver(with, get(step.args, "pool")));
  auto parts = TRY(parts_of(with, *driver, act, *spec));
  if (auto download = input_of<download_stream>(act))
    return stream_backup(act, *download, std::move(parts), progress, stop);
  auto size = TRY(write_backup(with, step, std::move(parts), progress, stop));
  step_result result;
  auto record = record_of(step, size);
  result.more.writes.push_back(put(backups_table, backup_key(project, name, get(step.args, "backup")), record));
  return result;
}

outcome<step_done> unpack_import(const services& with, const step_act& act, const progress_sink& progress,
                                 const cancel_token& stop) {
  auto started = input_of<started_import>(act);
  if (!started) return fail(fault::internal, "The uploaded file no longer exists");
  auto& index = *started->what.index;
  auto driver = TRY(await_driver(with, act.arg("pool")));
  unpack_order order{*started->what.file, index.what.kind(), index.optimized, started->volumes, started->what.source};
  if (auto beside = TRY(unpack_volumes(with, *driver, act, order, progress, stop)))
    TRY(check_same(index.what, TRY(parse_backup_description(*beside))));
  auto limited = TRY(limit_imported(with, *driver, act, order.volumes.back().id));
  for (auto& each : order.volumes) TRY(check_metadata(*driver, each.id));
  return limited;
}

} // namespace troupe
