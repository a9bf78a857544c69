#include "actors/storage/backup_volumes.hpp"

#include "actors/messaging/warnings.hpp"
#include "actors/storage/backup_files.hpp"
#include "actors/storage/backup_index.hpp"
#include "actors/storage/volume_options.hpp"
#include "actors/storage/volume_owner.hpp"
#include "backends/image/bounded_yaml.hpp"
#include "backends/image/image_files.hpp"
#include "backends/storage/ids/disk_ids.hpp"
#include "backends/storage/volume_streams.hpp"
#include "messages/try.hpp"

#include <cerrno>
#include <nlohmann/json.hpp>
#include <unistd.h>

namespace troupe {
namespace {

using description_text = std::optional<std::string>;

// As in a migration. An export does not look into its streams, so a lower limit would show only at the restore.
constexpr uint64_t stream_bytes_max = uint64_t{1} << 44;

outcome<volume_streams*> streams_of(storage_driver& driver) {
  if (driver.traits().backs_up_streams) return driver.streams();
  return fail(fault::unsupported,
              "The storage driver \"" + std::string{driver.traits().name} + "\" does not support optimized backups");
}

// Without "backup/" and ".bin". Where a VM has two streams, that of its files is "-config".
std::string stream_name(const volume_streams& streams, backup_kind kind, stream_part part,
                        const std::string& snapshot) {
  bool is_config = part == stream_part::files && streams.parts_of(kind).size() > 1;
  return backup_tree(kind, snapshot) + (is_config ? "-config" : "");
}

outcome<void> rewind_stream(const unique_fd& file) {
  return lseek(file.get(), 0, SEEK_SET) == 0 ? outcome<void>{} : fail_errno(errno, "Cannot read the stream");
}

// The warning is about the instance or volume that the operation creates.
void warn_of_skipped(const services& with, const step_act& act, const std::string& skipped) {
  auto url = "/1.0/operations/" + act.operation();
  if (auto record = load<schema::Operation>(with.db.read(), table::operations, act.operation()))
    record->read([&](schema::Operation::Reader running) {
      auto resources = running.getResources();
      if (resources.size() > 0 && resources[0].getItems().size() > 0) url = text(resources[0].getItems()[0]);
    });
  raise_warning(with, warnings::not_unpacked, act.head->project, url, skipped);
}

// The last volume is begun first, so that a name which is taken is found before any work.
outcome<description_text> unpack_trees(const volume_work& at, const volume_request& request, const unpack_order& order,
                                       const progress_sink& progress, const cancel_token& stop,
                                       const skip_sink& skipped) {
  std::string description;
  TRY(take_name(at, order.volumes.back().id, [&](const volume_id& own) -> outcome<void> {
    std::vector<new_volume_ptr> begun;
    std::vector<backup_target> targets;
    for (auto each = order.volumes.rbegin(); each != order.volumes.rend(); ++each) {
      auto id = each->snapshot.empty() ? own : volume_id{each->id.kind, each->id.name, at.operation};
      auto volume = TRY(at.driver.begin_volume(id, request));
      if (!volume) return fail(fault::internal, "The volume " + id.name + " exists already");
      targets.push_back({backup_tree(order.kind, each->snapshot), volume.get()});
      begun.push_back(std::move(volume));
    }
    if (order.source)
      TRY(order.source(order.kind, *begun.front(), stop));
    else
      description = TRY(unpack_backup(order.kind, order.file, targets, progress, &stop, skipped));
    for (auto& each : order.volumes) {
      if (!layout_of(order.kind).has_disk)
        TRY(write_disk_idmap(begun.back()->directory(), order.kind == backup_kind::volume, each.idmap));
      TRY(begun.back()->publish());
      begun.pop_back();
    }
    return {};
  }));
  return description.empty() ? description_text{} : description_text{std::move(description)};
}

outcome<description_text> unpack_streams_of(const services& with, const volume_work& at, const volume_request& request,
                                            const unpack_order& order, const progress_sink& progress,
                                            const cancel_token& stop) {
  auto& streams = *TRY(streams_of(at.driver));
  auto parts = streams.parts_of(order.kind);
  std::vector<std::string> names;
  std::vector<unique_fd> files;
  for (auto part : parts)
    for (auto& each : order.volumes) {
      names.push_back(stream_name(streams, order.kind, part, each.snapshot));
      files.push_back(TRY(unnamed_file(with.dir.spool)));
    }
  TRY(check_streams(TRY(unpack_streams(order.kind, order.file, names, files, progress, &stop))));
  auto series = streams.receive({order.kind, stream_bytes_max, request.options});
  description_text description;
  auto file = files.begin();
  for (auto part : parts)
    for (auto& each : order.volumes) {
      auto receive = [&](const volume_id& into) -> outcome<void> {
        TRY(rewind_stream(*file));
        auto input = TRY(same_as(file->get(), 0));
        description = TRY(series->receive({std::move(input.ours)}, part, into, each.idmap, progress, &stop));
        return {};
      };
      TRY(part == parts.back() ? take_name(at, each.id, receive) : receive(each.id));
      (file++)->reset();
    }
  return description;
}

} // namespace

outcome<std::vector<archive_part>> pack_trees(storage_driver& driver, backup_kind kind,
                                              const std::vector<backup_volume>& volumes) {
  std::vector<archive_part> out;
  for (auto& each : volumes) {
    TRY(driver.check_exportable(each.id));
    TRY(add_volume(out, driver, kind, each.snapshot, each.id.kind + '/' + each.id.name));
  }
  return out;
}

outcome<void> read_idmaps(storage_driver& driver, backup_kind kind, std::vector<backup_volume>& volumes) {
  if (layout_of(kind).has_disk) return {};
  for (auto& each : volumes) {
    auto root = TRY(driver.use(each.id));
    each.idmap = TRY(disk_idmap_of(root, kind == backup_kind::volume));
  }
  return {};
}

// Custom snapshots on btrfs that an older release took are writable, and so cannot be sent themselves.
outcome<std::vector<archive_part>> pack_streams(const services& with, storage_driver& driver, backup_kind kind,
                                                const std::vector<backup_volume>& volumes) {
  auto& streams = *TRY(streams_of(driver));
  std::vector<root_mount> roots;
  std::vector<bool> has_parent;
  bool is_btrfs = driver.traits().streams == "btrfs"; // its series may continue with a full stream
  auto list = nlohmann::json::array();
  for (auto& each : volumes) {
    TRY(driver.check_exportable(each.id));
    roots.push_back(TRY(layout_of(kind).is_instance ? driver.use(each.id) : driver.use_copy(each.id)));
    auto whole = streams.check(roots.back(), roots.size() > 1 ? &roots[roots.size() - 2] : nullptr);
    has_parent.push_back(roots.size() > 1 && whole);
    if (!whole && is_btrfs) whole = streams.check(roots.back(), nullptr);
    if (!whole) return fail(whole.error().code, whole.error().message + "; export it without --optimized-storage");
    auto uuid = TRY(streams.id_of(roots.back()));
    list.push_back({{"path", "/"}, {"snapshot", each.snapshot}, {"readonly", !each.snapshot.empty()}, {"uuid", uuid}});
  }
  std::vector<archive_part> out;
  if (is_btrfs) out.push_back(text_part("backup/optimized_header.yaml", yaml_of_json({{"subvolumes", list}})));
  for (auto part : streams.parts_of(kind))
    for (size_t i = 0; i < roots.size(); ++i) {
      auto& stream =
          out.emplace_back(archive_part{"backup/" + stream_name(streams, kind, part, volumes[i].snapshot) + ".bin"});
      stream.file = TRY(unnamed_file(with.dir.spool));
      auto sending = TRY(streams.send({roots[i], has_parent[i] ? &roots[i - 1] : nullptr, part, volumes[i].snapshot},
                                      stream.file.get()));
      TRY(sending->finish());
      TRY(rewind_stream(stream.file));
    }
  return out;
}

outcome<description_text> unpack_volumes(const services& with, storage_driver& driver, const step_act& act,
                                         const unpack_order& order, const progress_sink& progress,
                                         const cancel_token& stop) {
  auto request = volume_request_of(act.step());
  request.is_vm = order.kind == backup_kind::machine;
  volume_work at{with.db, std::string{act.arg("pool")}, driver, act.operation()};
  auto warn = [&](const std::string& skipped) { warn_of_skipped(with, act, skipped); };
  return order.is_optimized ? unpack_streams_of(with, at, request, order, progress, stop)
                            : unpack_trees(at, request, order, progress, stop, warn);
}

} // namespace troupe
