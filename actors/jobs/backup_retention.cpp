#include "actors/jobs/backups.hpp"
#include "actors/records/member_parts.hpp"
#include "backends/host/replace_file.hpp"
#include "backends/image/bounded_yaml.hpp"
#include "messages/time.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

// An import keeps the time of creation, and a refreshed copy the UUID. A volume has no UUID.
std::string origin_text(int64_t created_at, std::string_view uuid = "") {
  return std::to_string(created_at) + (uuid.empty() ? "" : "-") + std::string{uuid};
}

outcome<std::string> origin_in_index(job_run& run, const stored_backup& backup) {
  auto index = TRY(read_stored_index(run, backup.id));
  auto fields = TRY(json_of_yaml(index.yaml, "The backup's index.yaml", {.nodes = 200'000}));
  bool is_volume = backup.of.type == "custom";
  auto& described = fields["config"][is_volume ? "volume" : "container"];
  auto created_at = TRY(from_rfc3339(described.value("created_at", "")));
  return origin_text(created_at, is_volume ? "" : described.value("/config/volatile.uuid"_json_pointer, ""));
}

/// Adds the group's expired backups that have only backups of their own origin after them. Returns whether that is all.
outcome<bool> collect_expired(job_run& run, const retention_group& group, std::set<std::string>& ids) {
  if (group.expired.empty()) return true;
  auto all = group.kept;
  all.insert(all.end(), group.expired.begin(), group.expired.end());
  std::ranges::sort(all, std::greater{}, &stored_backup::created_at);
  auto newest = TRY(stored_origin(run, all.front()));
  for (auto& backup : all) {
    auto origin = stored_origin(run, backup);
    if (!origin && origin.error().code == fault::not_found) continue; // another member has just deleted it
    if (TRY(origin) != newest) return false;
    if (std::ranges::count(group.kept, backup.id, &stored_backup::id) == 0) ids.insert(backup.id);
  }
  return true;
}

} // namespace

std::string backup_origin(const spec_record& instance) {
  return origin_text(instance.read([](auto s) { return s.getCreatedAt(); }), get(config_in(instance), "volatile.uuid"));
}

std::string backup_origin(const volume_record& volume) {
  return origin_text(volume.read([](auto v) { return v.getCreatedAt(); }));
}

std::string backup_origin(const job_record& job) { return origin_text(job.created_at); }

outcome<std::string> stored_origin(job_run& run, const stored_backup& backup) {
  if (!backup.of.origin.empty()) return backup.of.origin;
  if (backup.of.type == "server") return backup.created_at > run.job.created_at ? backup_origin(run.job) : backup.id;
  TRY(check_backup_id(backup.id));
  auto path = backup_cache_of(run.with) + '/' + run.job.name + "/origin-" + backup.id;
  if (auto cached = read_whole_file(path); cached && !cached->empty()) return cached;
  auto origin = TRY(origin_in_index(run, backup));
  TRY(replace_file(path, origin));
  return origin;
}

// Groups by path join the backups with and without the tag "origin". Groups by tags separate namesakes.
outcome<void> remove_expired_backups(job_run& run) {
  std::vector<std::string> options;
  for (auto& [key, value] : run.job.config)
    if (key.starts_with("keep.") && parse_number<int>(value) > 0)
      options.push_back("--keep-" + key.substr(5) + '=' + value);
  if (options.empty()) return {};
  run.show("Removing old backups");
  std::set<std::string> ids;
  options.emplace_back();
  for (auto* grouping : {"--group-by=paths", "--group-by=paths,tags"}) {
    options.back() = grouping;
    bool has_namesakes = false;
    for (auto& group : TRY(in_repository(run, plan_retention, run.setting("host"), run.job.name, options)))
      has_namesakes |= !TRY(collect_expired(run, group, ids));
    if (!has_namesakes) break;
  }
  return run.context.blocking([&] { return forget_backups(repository_of(run), ids, run.context.stop); });
}

} // namespace troupe
