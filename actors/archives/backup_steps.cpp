#include "actors/archives/archives.hpp"
#include "actors/instances/instance_import.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/storage/backup_files.hpp"
#include "actors/storage/found_volume.hpp"
#include "actors/storage/pools.hpp"
#include "backends/image/bounded_yaml.hpp"
#include "backends/image/image_files.hpp"
#include "backends/storage/volume_streams.hpp"
#include "runtime/base/size.hpp"

#include <cerrno>
#include <iterator>
#include <nlohmann/json.hpp>
#include <unistd.h>

namespace troupe {
namespace {

// Of a volume: as of other archives, and of a disk.
constexpr uint64_t stream_bytes_max = uint64_t{64} << 30, machine_bytes_max = uint64_t{1} << 40;

// What the trees are made of, snapshots first.
struct source {
  std::string snapshot, volume; // no snapshot: the instance itself
};

std::vector<source> sources_of(const saga_step& step, const std::vector<snapshot_record>& snapshots) {
  std::vector<source> out;
  out.reserve(snapshots.size() + 1);
  for (auto& taken : snapshots) out.push_back({taken.read([](auto s) { return text(s.getName()); }), volume_of(taken)});
  out.push_back({"", std::string{get(step.args, "from")}});
  return out;
}

outcome<void> add_trees(std::vector<archive_part>& out, storage_driver& driver, backup_kind kind,
                        const std::vector<source>& from) {
  for (auto& each : from)
    if (auto added = add_volume(out, driver, kind, each.snapshot, each.volume); !added) return added;
  return {};
}

outcome<void> send_into(volume_streams& streams, const root_mount& volume, const root_mount* base,
                        const unique_fd& file) {
  auto sending = streams.send(volume, base, file.get());
  if (!sending) return tl::unexpected{sending.error()};
  if (auto sent = (*sending)->finish(); !sent) return sent;
  return lseek(file.get(), 0, SEEK_SET) == 0 ? outcome<void>{} : fail_errno(errno, "Cannot read the stream");
}

outcome<volume_streams*> streams_of(storage_driver& driver) {
  if (auto* streams = driver.streams()) return streams;
  return fail(fault::unsupported,
              "The storage driver \"" + std::string{driver.traits().name} + "\" does not support optimized backups");
}

// Streams of the volumes, each against the one before, and a list of them.
outcome<void> add_streams(const services& with, std::vector<archive_part>& out, storage_driver& driver,
                          backup_kind kind, const std::vector<source>& from) {
  auto by = streams_of(driver);
  if (!by) return tl::unexpected{by.error()};
  auto list = nlohmann::json::array();
  std::vector<archive_part> streams;
  std::optional<root_mount> base;
  for (auto& each : from) {
    auto volume = driver.use(volume_named(each.volume));
    if (!volume) return tl::unexpected{volume.error()};
    auto uuid = (*by)->id_of(*volume);
    auto file = unnamed_file(with.dir.spool);
    if (!uuid) return tl::unexpected{uuid.error()};
    if (!file) return tl::unexpected{file.error()};
    if (auto sent = send_into(**by, *volume, base ? &*base : nullptr, *file); !sent) return sent;
    base = std::move(*volume);
    list.push_back({{"path", "/"}, {"snapshot", each.snapshot}, {"readonly", !each.snapshot.empty()}, {"uuid", *uuid}});
    archive_part part{"backup/" + backup_tree(kind, each.snapshot) + ".bin"};
    part.file = std::move(*file);
    streams.push_back(std::move(part));
  }
  out.push_back(text_part("backup/optimized_header.yaml", yaml_of_json({{"subvolumes", list}})));
  std::move(streams.begin(), streams.end(), std::back_inserter(out));
  return {};
}

outcome<std::vector<archive_part>> parts_of(const services& with, const snapshot& records, storage_driver& driver,
                                            const saga_step& step, schema::InstanceSpec::Reader instance) {
  bool optimized = is_true(get(step.args, "optimized"));
  bool machine = instance.getType() == schema::InstanceType::VIRTUAL_MACHINE;
  auto kind = machine ? backup_kind::machine : backup_kind::container;
  std::vector<snapshot_record> snapshots;
  if (!is_true(get(step.args, "instance_only")))
    snapshots = snapshots_of(records, view(instance.getProject()), view(instance.getName()));
  auto texts = describe_backup(records, instance, snapshots, optimized);
  std::vector<archive_part> out;
  out.push_back(text_part("backup/index.yaml", std::move(texts.index))); // first: readers look no further
  auto from = sources_of(step, snapshots);
  if (!optimized)
    out.push_back(text_part("backup/" + backup_tree(kind) + "/backup.yaml", std::move(texts.description)));
  auto added = optimized ? add_streams(with, out, driver, kind, from) : add_trees(out, driver, kind, from);
  if (!added) return tl::unexpected{added.error()};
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

using description_text = std::optional<std::string>;

outcome<void> check_beside(const backup_index& index, const description_text& beside) {
  if (!beside) return {}; // streams of ours have none: nothing could disagree
  auto description = parse_backup_description(*beside);
  if (!description) return tl::unexpected{description.error()};
  return check_same(index.what, *description);
}

outcome<description_text> unpack_trees(storage_driver& driver, const started_import& from,
                                       const progress_sink& progress, const cancel_token& stop) {
  std::vector<root_mount> lent;
  std::vector<backup_target> targets;
  for (auto& each : from.targets) {
    auto into = driver.use(volume_named(each.volume));
    if (!into) return tl::unexpected{into.error()};
    targets.push_back({each.tree, into->path});
    lent.push_back(std::move(*into));
  }
  auto beside = unpack_backup(from.what.index->what.kind(), *from.what.file, targets, progress, &stop);
  if (!beside) return tl::unexpected{beside.error()};
  if (beside->empty()) return description_text{};
  return description_text{std::move(*beside)};
}

struct unpacked_stream {
  std::string volume; // where it goes
  unique_fd file;
};

// In the order in which they build on each other: snapshots first.
outcome<std::vector<unpacked_stream>> unpack_all_streams(const services& with, const started_import& from,
                                                         const progress_sink& progress, const cancel_token& stop) {
  std::vector<std::string> trees, volumes;
  for (bool snapshots : {true, false})
    for (auto& each : from.targets)
      if ((&each != &from.targets.front()) == snapshots) {
        trees.push_back(each.tree);
        volumes.push_back(each.volume);
      }
  std::vector<unique_fd> files;
  for (size_t i = 0; i < trees.size(); ++i) {
    auto file = unnamed_file(with.dir.spool);
    if (!file) return tl::unexpected{file.error()};
    files.push_back(std::move(*file));
  }
  auto header = unpack_streams(from.what.index->what.kind(), *from.what.file, trees, files, progress, &stop);
  if (!header) return tl::unexpected{header.error()};
  if (auto good = check_streams(*header); !good) return tl::unexpected{good.error()};
  std::vector<unpacked_stream> out;
  for (size_t i = 0; i < volumes.size(); ++i) out.push_back({std::move(volumes[i]), std::move(files[i])});
  return out;
}

outcome<void> limit_received(storage_driver& driver, const volume_id& volume, std::string_view size) {
  if (size.empty()) return {};
  auto bytes = parse_size(size);
  if (!bytes) return tl::unexpected{bytes.error()};
  auto used = volume.kind == "virtual-machines" ? outcome<uint64_t>{0} : driver.usage(volume);
  if (used && *used > *bytes) return fail(fault::too_large, "The backup does not fit into the root disk's size");
  return driver.limit_volume(volume, *bytes);
}

// A disk becomes as large as it would be if it were new, and may be larger if nobody has named a size.
outcome<void> limit_disk(storage_driver& driver, const saga_step& step, const volume_id& volume) {
  auto limited = limit_received(driver, volume, get(step.args, "size"));
  if (!limited && limited.error().code == fault::invalid && get(step.args, "at_least") == "true") return {};
  return limited;
}

// The volumes are there, empty, so that undoing finds them; each is made anew, complete, by its stream.
outcome<description_text> receive_streams(const services& with, storage_driver& driver, const step_act& act,
                                          const started_import& from, const progress_sink& progress,
                                          const cancel_token& stop) {
  auto by = streams_of(driver);
  if (!by) return tl::unexpected{by.error()};
  auto streams = unpack_all_streams(with, from, progress, stop);
  if (!streams) return tl::unexpected{streams.error()};
  bool machine = from.what.index->what.is_machine();
  auto series = (*by)->receive(machine ? machine_bytes_max : stream_bytes_max, machine);
  description_text beside;
  for (auto& each : *streams) {
    auto volume = volume_named(each.volume);
    volume.maker = act.operation();
    if (auto gone = driver.destroy_volume(volume); !gone) return tl::unexpected{gone.error()};
    if (lseek(each.file.get(), 0, SEEK_SET) != 0) return fail_errno(errno, "Cannot read the stream");
    auto came = series->receive({std::move(each.file)}, volume, progress, &stop);
    if (!came) return tl::unexpected{came.error()};
    if (volume.kind != "snapshots") beside = std::move(*came);
  }
  static_cast<void>(driver.empty_trash()); // what is left goes with the next
  if (machine) return beside;
  if (auto fits = limit_received(driver, volume_named(streams->back().volume), act.arg("size")); !fits)
    return tl::unexpected{fits.error()};
  return beside;
}

} // namespace

outcome<step_done> pack_backup(const services& with, const step_act& act, const progress_sink& progress,
                               const cancel_token& stop) {
  auto step = act.step();
  auto records = with.db.read();
  auto project = get(step.args, "project"), name = get(step.args, "name");
  auto spec = load<schema::InstanceSpec>(records, table::instances, in_project(project, name));
  if (!spec) return fail(fault::not_found, "Instance not found");
  auto driver = driver_of_pool(with, get(step.args, "pool"));
  if (!driver) return tl::unexpected{driver.error()};
  auto parts = spec->read([&](auto instance) { return parts_of(with, records, **driver, step, instance); });
  if (!parts) return tl::unexpected{parts.error()};
  auto size = write_backup(with, step, std::move(*parts), progress, stop);
  if (!size) return tl::unexpected{size.error()};
  step_result result;
  auto record = record_of(step, *size);
  result.more.writes.push_back(put(backups_table, backup_key(project, name, get(step.args, "backup")), record));
  return result;
}

outcome<step_done> unpack_import(const services& with, const step_act& act, const progress_sink& progress,
                                 const cancel_token& stop) {
  auto started = input_of<started_import>(act);
  if (!started) return fail(fault::internal, "The uploaded file no longer exists");
  auto& from = *started;
  auto step = act.step();
  auto driver = driver_of_pool(with, get(step.args, "pool"));
  if (!driver) return tl::unexpected{driver.error()};
  auto beside = from.what.index->optimized ? receive_streams(with, **driver, act, from, progress, stop)
                                           : unpack_trees(**driver, from, progress, stop);
  if (!beside) return tl::unexpected{beside.error()};
  if (auto good = check_beside(*from.what.index, *beside); !good) return tl::unexpected{good.error()};
  if (from.what.index->what.is_machine())
    if (auto good = limit_disk(**driver, step, volume_named(from.targets.front().volume)); !good)
      return tl::unexpected{good.error()};
  for (auto& each : from.targets) {
    if (auto good = check_metadata(**driver, volume_named(each.volume)); !good) return tl::unexpected{good.error()};
    // What came as a stream is sealed.
    if (auto id = volume_named(each.volume); id.kind == "snapshots" && !from.what.index->optimized)
      if (auto sealed = (*driver)->seal_volume(id); !sealed) return tl::unexpected{sealed.error()};
  }
  return step_done{};
}

} // namespace troupe
