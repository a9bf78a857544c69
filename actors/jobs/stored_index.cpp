#include "actors/jobs/backups.hpp"
#include "actors/jobs/tenant_backups.hpp"
#include "actors/storage/backup_index.hpp"
#include "backends/backup/stored_volume.hpp"
#include "messages/json_read.hpp"
#include "messages/time.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

restore_source source_in_repository(const job_run& run, const stored_index& index) {
  return [repository = repository_of(run), id = index.id, size = index.disk_bytes()](backup_kind kind, new_volume& into,
                                                                                     const cancel_token& stop) {
    return restore_volume(repository, id, kind, size, into, stop);
  };
}

config_map idmaps_of(const stored_index& index) {
  auto idmap = index.word("idmap");
  return idmap.empty() || idmap == "[]" ? config_map{} : config_map{{"", idmap}};
}

} // namespace

std::string stored_index::word(const char* key) const {
  return fields.contains(key) && fields[key].is_string() ? fields[key].get<std::string>() : "";
}

uint64_t stored_index::disk_bytes() const { return parse_number<uint64_t>(word("disk_size")).value_or(0); }

std::string stored_index::origin() const {
  const auto& described = fields.at("config").at(type == "custom" ? "volume" : "container");
  auto uuid = type == "custom" ? "" : described.value("/config/volatile.uuid"_json_pointer, "");
  return std::to_string(from_rfc3339(described.value("created_at", "")).value_or(0)) + (uuid.empty() ? "" : "-") + uuid;
}

expansion stored_index::expanded() const {
  auto config = fields.value("/config/container/expanded_config"_json_pointer, config_map{});
  std::erase_if(config, [](const auto& entry) { return entry.first.starts_with("volatile."); });
  return {config, fields.value("/config/container/expanded_devices"_json_pointer, device_map{}), project};
}

config_map stored_index::volume_ids() const {
  return word("volumes").empty() ? config_map{} : parse_json_text(word("volumes")).value_or(nullptr).get<config_map>();
}

outcome<stored_index> read_stored_index(job_run& run, const std::string& id) {
  TRY(check_own_backup(run, id));
  auto yaml = TRY(read_stored_text(run, id, "/backup/index.yaml"));
  auto fields = TRY(read_backup_yaml(yaml, "index.yaml"));
  return stored_index{id, yaml, fields};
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

void set_imported_settings(import_backup& request, const std::vector<std::string>& profiles, const config_map& config,
                           const device_map& devices) {
  auto index = std::make_shared<backup_index>(*request.index);
  index->what.instance = changed(index->what.instance, [&](schema::InstanceSpec::Builder spec) {
    fill(spec.initProfiles(count(profiles)), profiles);
    fill(spec.initConfig(count(config)), config);
    fill(spec.initDevices(count(devices)), devices);
  });
  request.index = index;
}

} // namespace troupe
