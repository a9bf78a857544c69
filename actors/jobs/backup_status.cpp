#include "actors/jobs/backup_status.hpp"

#include "actors/jobs/backups.hpp"
#include "actors/jobs/job_status.hpp"
#include "actors/jobs/repository_state.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/shared_pools.hpp"
#include "actors/records/standby_copy.hpp"
#include "actors/records/versioned_ids.hpp"
#include "actors/storage/volume_snapshots.hpp"
#include "actors/storage/writable_disks.hpp"
#include "backends/backup/stored_files.hpp"
#include "messages/rights.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

#include <fnmatch.h>

namespace troupe {
namespace {

constexpr const char* replica_report_prefix = "replica report/";

/// From the worst to the best.
enum protection_state : uint8_t { unprotected, unavailable, damaged, pending, overdue, current };
constexpr const char* protection_names[] = {"unprotected", "unavailable", "damaged", "pending", "overdue", "ok"};

protection_state state_of_copy(int64_t copied_at, int64_t overdue_at) {
  if (overdue_at != 0 && overdue_at <= now_ns()) return overdue;
  return copied_at == 0 ? pending : current;
}

// Before a job's first run after an upgrade, only the time of its last success is known.
int64_t last_run_without_records(const snapshot& records, const job_record& job, const record_key& of) {
  auto member = is_clustered(records) ? member_at(location_in(of.first, *records.get(of.first, of.second))) : 0;
  return stored_job_state(records, job, member).read([](auto s) {
    return s.getRun().hasSeries() || s.getHasRecords() ? 0 : s.getRun().getSucceededAt();
  });
}

std::vector<std::string> excluded_titles(const config_map& config) {
  std::vector<std::string> out;
  for (const auto& path : words_of(get(config, "backups.exclude"))) out.push_back(path + " (excluded)");
  return out;
}

// A pattern also excludes what is below it, and "/data/*" all that the disk at /data has.
bool is_excluded_disk(const config_map& config, const std::string& name, const config_map& disk) {
  auto path = normal_guest_path(guest_path_of_disk(name, disk)) + '/';
  return std::ranges::any_of(words_of(get(config, "backups.exclude")), [&](const std::string& pattern) {
    auto normal = normal_guest_path(pattern);
    return !normal.empty() && fnmatch(normal.c_str(), path.c_str(), FNM_PATHNAME | FNM_LEADING_DIR) == 0;
  });
}

bool disk_needs_backup(const config_map& config, const std::string& name, const config_map& disk) {
  return is_writable_data_disk(disk) && !is_excluded_disk(config, name, disk);
}

/// Describes each device of type unix-block as a disk of the host, because no backup has its data either.
device_map with_block_nodes_as_disks(device_map devices) {
  for (auto& [name, device] : devices) {
    if (get(device, "type") != "unix-block") continue;
    const std::string source{get(device, "source")}, path{get(device, "path")};
    device = {{"type", "disk"}, {"source", source.empty() ? path : source}, {"path", path.empty() ? source : path}};
  }
  return devices;
}

bool is_excluded_by_its_users(const snapshot& records, const volume_place& where) {
  auto users = instances_with_volume(records, where);
  for (const auto& user : users)
    for (auto effective = user.read([&](auto s) { return expand(records, s); });
         const auto& [name, disk] : effective.devices)
      if (is_disk_of(records, effective.project, disk, where) && !is_excluded_disk(effective.config, name, disk))
        return false;
  return !users.empty();
}

} // namespace

std::string guest_path_of_disk(const std::string& name, const config_map& disk) {
  return get(disk, "path").empty() ? "/dev/" + name : std::string{get(disk, "path")};
}

std::string title_of_disk(const std::string& name, const config_map& disk) {
  std::string source{get(disk, "source")};
  return (is_custom_disk(disk) ? in_project(get(disk, "pool"), source) : source) + " (disk " + name + ')';
}

device_map uncovered_host_disks(const expansion& effective) {
  device_map out;
  for (const auto& [name, device] : with_block_nodes_as_disks(effective.devices))
    if (is_host_disk(device) && disk_needs_backup(effective.config, name, device)) out.emplace(name, device);
  return out;
}

backup_status_reader::backup_status_reader(const snapshot& records, const principal& who, const std::string& report_id)
    : records_{records}, who_{who} {
  for (const auto& job : all_jobs(records))
    if (job.is_backup()) jobs_.emplace_back(job, select_for_backup(records, job).everywhere);
  for (const auto& [job, selected] : jobs_) {
    if (has_damaged_repository(records, job)) damaged_jobs_.insert(job.name);
    if (has_unavailable_repository(records, job)) unavailable_jobs_.insert(job.name);
  }
  for (const auto& key : keys_of(records, table::counters, replica_report_prefix + report_id))
    load<schema::ReplicaReport>(records, table::counters, key)->read([&](auto report) {
      for (auto one : report.getReplicas())
        replicas_.emplace(text(one.getId()), reported_replica{text(report.getName()), one.getUpdatedAt(),
                                                              one.getTestedAt(), one.getOverdueAt()});
    });
}

void backup_status_reader::add_protection(schema::BackupStatus::Builder out, const record_key& of, int64_t created_at,
                                          bool is_exempt) const {
  auto subject = backup_subject(records_, of);
  auto state = unprotected;
  std::vector<std::string> jobs, replicas;
  for (const auto& [job, selected] : jobs_) {
    auto [stored_at, tested_at] = coverage_of(records_, job, subject).read([](auto c) {
      return std::pair{c.getStoredAt(), c.getTestedAt()};
    });
    if (selected.contains(of)) {
      if (auto ran_at = stored_at == 0 ? last_run_without_records(records_, job, of) : 0; ran_at > created_at)
        stored_at = ran_at;
      jobs.push_back(job.name);
      auto due = overdue_at(job, std::max(stored_at, created_at));
      auto own = state_of_copy(stored_at, due.value_or(0) * second_ns);
      if (stored_at != 0 && unavailable_jobs_.contains(job.name)) own = unavailable;
      if (damaged_jobs_.contains(job.name)) own = damaged;
      if (stored_at != 0 || (due && !is_paused(job))) state = std::max(state, own);
    }
    out.setLastJobAt(std::max(out.getLastJobAt(), stored_at));
    out.setLastTestAt(std::max(out.getLastTestAt(), tested_at));
  }
  for (auto [one, end] = replicas_.equal_range(subject); one != end; ++one) {
    replicas.push_back(one->second.name);
    state = std::max(state, state_of_copy(one->second.updated_at, one->second.overdue_at));
    out.setLastReplicaAt(std::max(out.getLastReplicaAt(), one->second.updated_at));
    out.setLastTestAt(std::max(out.getLastTestAt(), one->second.tested_at));
  }
  out.setId(id_of_record(records_, of).id);
  out.setState(state == unprotected && is_exempt ? "exempt" : protection_names[state]);
  if (who_.level != trust::full) return;
  fill(out.initJobs(count(jobs)), jobs);
  fill(out.initReplicas(count(replicas)), replicas);
}

bool backup_status_reader::is_unprotected_volume(const std::string& project, const config_map& disk) const {
  if (!is_custom_disk(disk)) return false;
  auto volume = find_volume(records_, volume_of_disk(records_, project, disk));
  return volume && content_of(*volume) != "iso" &&
         of(*volume).read([](auto status) { return status.getState() == "unprotected"; });
}

void backup_status_reader::add_gaps(schema::BackupStatus::Builder out, const expansion& effective,
                                    bool has_files) const {
  auto titles = excluded_titles(has_files ? effective.config : config_map{});
  bool is_covered = out.asReader().getState() == "ok";
  for (const auto& [name, disk] : with_block_nodes_as_disks(effective.devices)) {
    if (!is_host_disk(disk) && !(is_covered && is_unprotected_volume(effective.project, disk))) continue;
    titles.push_back(title_of_disk(name, disk));
    if (is_covered && disk_needs_backup(effective.config, name, disk)) out.setState("incomplete");
  }
  fill(out.initUncovered(count(titles)), titles);
}

backup_status_record backup_status_reader::of(schema::InstanceSpec::Reader instance, const expansion& effective) const {
  auto project = text(instance.getProject()), name = text(instance.getName());
  auto created_at = [](auto record) { return record.getCreatedAt(); };
  return backup_status_record::make([&](schema::BackupStatus::Builder out) {
    out.setProject(project);
    out.setName(name);
    auto snapshots = snapshots_of(records_, project, name);
    out.setSnapshots(static_cast<uint32_t>(snapshots.size()));
    if (!snapshots.empty()) out.setLastSnapshotAt(snapshots.back().read(created_at));
    for (const auto& backup : backups_of(records_, project, name)) {
      out.setBackups(out.getBackups() + 1);
      out.setBackupsSize(out.getBackupsSize() + backup.read([](auto b) { return b.getSize(); }));
      out.setLastBackupAt(backup.read(created_at));
    }
    out.setType(std::string{word_of(instance.getType())});
    add_protection(out, {table::instances, in_project(project, name)}, instance.getCreatedAt(),
                   instance.getEphemeral() || is_verification(instance) || is_standby_copy(instance));
    add_gaps(out, effective, instance.getType() == schema::InstanceType::CONTAINER);
  });
}

backup_status_record backup_status_reader::of(const volume_record& volume) const {
  auto where = place_of(volume);
  auto created_at = [](auto record) { return record.getCreatedAt(); };
  return backup_status_record::make([&](schema::BackupStatus::Builder out) {
    out.setProject(where.project);
    out.setPool(where.pool);
    out.setName(where.name);
    out.setType("custom");
    auto snapshots = snapshots_of(records_, where);
    out.setSnapshots(count(snapshots));
    if (!snapshots.empty()) out.setLastSnapshotAt(snapshots.back().read(created_at));
    auto titles = excluded_titles(is_disk(content_of(volume)) ? config_map{} : config_in(volume));
    fill(out.initUncovered(count(titles)), titles);
    add_protection(out, {table::custom_volumes, where.key()}, volume.read(created_at),
                   !check_not_server_volume(volume) || is_in_drill(where.project, config_in(volume)) ||
                       volume.read([](auto v) { return is_standby_copy(v); }));
    if (out.asReader().getState() == "unprotected" && is_excluded_by_its_users(records_, where)) out.setState("exempt");
  });
}

std::vector<backup_status_record> backup_status_reader::own() const {
  std::vector<backup_status_record> out;
  expander expand{records_};
  each_own_instance(records_, "", [&](auto&, auto spec) { out.push_back(of(spec, expand(spec))); });
  each_own_volume(records_, "", [&](auto&, const auto& volume) { out.push_back(of(volume)); });
  return out;
}

std::vector<backup_status_record> backup_statuses(const snapshot& records, const principal& who,
                                                  const std::string& project, bool with_volumes,
                                                  const std::string& report_id) {
  backup_status_reader reader{records, who, report_id};
  expander expand{records};
  std::vector<backup_status_record> out;
  auto beginning = project.empty() ? "" : project + '/';
  records.scan(table::instances, beginning, [&](std::string_view, std::string_view bytes) {
    spec_record::from_bytes(bytes).read([&](schema::InstanceSpec::Reader spec) {
      if (who.may("can_view", {"instance", text(spec.getProject()), text(spec.getName())}))
        out.push_back(reader.of(spec, expand(spec)));
    });
    return true;
  });
  if (with_volumes)
    records.scan(table::custom_volumes, beginning, [&](std::string_view, std::string_view bytes) {
      auto volume = volume_record::from_bytes(bytes);
      if (auto where = place_of(volume); who.may("can_view", volume_entity(where.project, where)))
        out.push_back(reader.of(volume));
      return true;
    });
  return out;
}

outcome<batch> plan_replica_report(const message<schema::ReplicaReport>& report) {
  return report.read([&](auto r) -> outcome<batch> {
    if (!is_uuid(view(r.getId()))) return fail(fault::invalid, "The id of a report must be a UUID");
    auto key = replica_report_prefix + text(r.getId());
    return batch{{}, {r.getReplicas().size() == 0 ? erase(table::counters, key) : put(table::counters, key, report)}};
  });
}

bool has_replica_reports(const snapshot& records) {
  return !keys_of(records, table::counters, replica_report_prefix).empty();
}

} // namespace troupe
