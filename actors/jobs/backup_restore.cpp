#include "actors/jobs/backups.hpp"
#include "actors/storage/volume_import.hpp"
#include "actors/storage/volume_plans.hpp"
#include "backends/backup/stored_volume.hpp"
#include "backends/image/bounded_yaml.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <filesystem>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

restore_source source_in_repository(const job_run& run, const stored_index& index) {
  return [repository = repository_of(run), id = index.id, size = index.disk_bytes](backup_kind kind, new_volume& into,
                                                                                   const cancel_token& stop) {
    return restore_volume(repository, id, kind, size, into, stop);
  };
}

config_map idmaps_of(const stored_index& index) {
  return index.idmap.empty() || index.idmap == "[]" ? config_map{} : config_map{{"", index.idmap}};
}

outcome<import_volume_backup> volume_import_of(const job_run& run, const stored_index& index,
                                               const std::string& project) {
  auto described = TRY(parse_volume_index(index.yaml));
  described.idmaps = idmaps_of(index);
  described.snapshots.clear();
  described.optimized = false;
  return import_volume_backup{.pool = index.pool,
                              .name = described.volume.read([](auto v) { return text(v.getName()); }),
                              .head = run.head_in(project),
                              .file = std::make_shared<const unique_fd>(),
                              .index = std::make_shared<const volume_index>(described),
                              .source = source_in_repository(run, index)};
}

/// Overrides that keep a restored copy from writing to the volumes and host directories of its original.
device_map read_only_disks(const snapshot& records, const import_backup& request) {
  auto devices = request.index->what.instance.read([&](auto s) {
    return expand(records, request.head->project, to_vector(s.getProfiles()), {}, to_map(s.getDevices())).devices;
  });
  device_map out;
  for (const auto& [name, disk] : devices) {
    if (get(disk, "type") != "disk" || is_true(get(disk, "readonly"))) continue;
    std::string source{get(disk, "source")};
    if (is_custom_disk(disk)
            ? !check_volume_unused(records, place_of(records, *request.head, std::string{get(disk, "pool")},
                                                     source.substr(0, source.find('/'))))
            : source.starts_with('/') || source.starts_with("ceph"))
      out[name] = {{"readonly", "true"}};
  }
  return out;
}

outcome<std::string> path_in_backup(const stored_index& index, const std::string& path) {
  if (index.disk_bytes > 0)
    return fail(fault::unsupported, "Files cannot be read from the backup of a disk; restore it under another name");
  if (path.empty() || path.find('\0') != path.npos) return fail(fault::invalid, "The path is missing or invalid");
  auto below = std::filesystem::path{'/' + path}.lexically_normal().string();
  below = '/' + joined(split_nonempty(below, '/'), "/");
  auto root = index.type == "server"   ? "/backup"
              : index.type == "custom" ? "/backup/volume"
                                       : "/backup/container/rootfs";
  return root + (below == "/" ? "" : below);
}

} // namespace

outcome<std::string> read_stored_text(const job_run& run, const std::string& id, const std::string& path) {
  return run.context.blocking([&] { return read_from_backup(repository_of(run), id, path, run.context.stop); });
}

outcome<stored_index> read_stored_index(job_run& run, const std::string& id) {
  stored_index out{id};
  out.yaml = TRY(read_stored_text(run, id, "/backup/index.yaml"));
  auto fields = TRY(json_of_yaml(out.yaml, "The backup's index.yaml", {.nodes = 200'000}));
  auto word = [&](const char* key) {
    return fields.is_object() && fields[key].is_string() ? fields[key].get<std::string>() : "";
  };
  out.type = word("type");
  out.project = word("project");
  out.pool = word("pool");
  out.idmap = word("idmap");
  out.disk_bytes = parse_number<uint64_t>(word("disk_size")).value_or(0);
  return out;
}

outcome<import_backup> instance_import_of(const job_run& run, const stored_index& index, const std::string& project) {
  auto described = TRY(parse_backup_index(index.yaml));
  described.idmaps = idmaps_of(index);
  described.what.snapshots.clear();
  described.optimized = false;
  return import_backup{.head = run.head_in(project),
                       .file = std::make_shared<const unique_fd>(),
                       .index = std::make_shared<const backup_index>(described),
                       .source = source_in_repository(run, index)};
}

outcome<void> restore_stored(job_run& run, const std::string& id, const message<schema::StoredBackupPost>& as) {
  auto index = TRY(read_stored_index(run, id));
  if (index.type == "server") return restore_configuration(run, id);
  auto [name, project, pool] = as.read([](auto post) {
    return std::tuple{text(post.getName()), text(post.getProject()), text(post.getPool())};
  });
  if (project.empty()) project = index.project;
  if (!run.with.db.read().get(table::projects, project))
    return fail(fault::not_found, "Project \"" + project + "\" not found");
  if (index.type == "custom") {
    auto request = TRY(volume_import_of(run, index, project));
    if (!name.empty()) request.name = name;
    if (!pool.empty()) request.pool = pool;
    return run.perform(role::pools, request);
  }
  auto request = TRY(instance_import_of(run, index, project));
  request.name = name;
  request.pool = pool;
  if (project != index.project || (!name.empty() && name != request.index->name))
    request.devices = read_only_disks(run.with.db.read(), request);
  auto disks = nlohmann::json::array();
  for (const auto& [disk, options] : request.devices) disks.push_back(disk);
  run.context.metadata["read_only_disks"] = dump_json(disks);
  return run.perform(role::instances, request);
}

outcome<void> list_stored(job_run& run, const list_stored_backups&,
                          const std::function<void(list_stored_backups::reply_type)>& reply) {
  list_stored_backups::reply_type out;
  for (auto& backup : TRY(in_repository(run, list_backups)))
    out.push_back(message<schema::StoredBackup>::make([&](schema::StoredBackup::Builder shown) {
      shown.setId(backup.id);
      shown.setCreatedAt(backup.created_at);
      shown.setHost(backup.of.host);
      shown.setJob(backup.of.job);
      shown.setType(backup.of.type);
      shown.setProject(backup.of.project);
      shown.setPool(backup.of.pool);
      shown.setName(backup.of.name);
    }));
  reply(std::move(out));
  return {};
}

outcome<void> send_stored_file(job_run& run, const read_stored_file& request,
                               const std::function<void(stored_file)>& reply) {
  auto path = TRY(path_in_backup(TRY(read_stored_index(run, request.id)), request.path));
  auto type = TRY(in_repository(run, type_in_backup, request.id, path));
  if (type != "file" && type != "dir")
    return fail(fault::invalid, "The path is a " + type + " in the backup; only files and directories can be read");
  auto download = TRY(make_download());
  reply({std::move(download.reader), type == "dir"});
  TRY(run_blocking(*run.with.exports, [&] {
    return read_from_backup(repository_of(run), request.id, path, run.context.stop, download.writer->fd());
  }));
  download.writer->finish();
  return {};
}

} // namespace troupe
