#include "actors/cluster/membership.hpp"
#include "actors/jobs/backups.hpp"
#include "actors/jobs/repository_state.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/versioned_ids.hpp"
#include "backends/host/replace_file.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/sha256.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

std::string coverage_key(const job_record& job, const std::string& subject) {
  return job_state_prefix(*job.kind, job.name) + "of/" + subject;
}

/// The subjects of all instances and volumes, by their origins.
config_map subjects_by_origin(const snapshot& records) {
  config_map out;
  for (auto where : {table::instances, table::custom_volumes})
    for (const auto& key : keys_of(records, where))
      out[backup_origin(where, *records.get(where, key))] = backup_subject(records, {where, key});
  return out;
}

// Release 1.0.39 wrote no such tag, so the index is read once.
outcome<std::string> origin_of_untagged(job_run& run, const stored_backup& backup) {
  TRY(check_backup_id(backup.id));
  auto path = backup_cache_of(run.with) + '/' + run.job.name + "/origin-" + backup.id;
  if (auto cached = read_whole_file(path); cached && !cached->empty()) return cached;
  if (run.context.id().empty()) return ""; // a list must be quick
  auto origin = TRY(read_stored_index(run, backup.id)).origin();
  TRY(replace_file(path, origin));
  return origin;
}

} // namespace

std::string installation_id(const snapshot& records) {
  std::string own{records.get(table::counters, installation_id_key).value_or("")};
  return own.empty() ? id_of_record(records, {table::projects, "default"}).id : own;
}

backup_owner owner_of_backups(const job_run& run) {
  return {run.setting("host"), run.job.name, installation_id(run.context.records()), run.job.created_at,
          is_true(run.setting("claim"))};
}

// An import keeps the time of creation, and a refreshed copy the UUID. A volume has no UUID.
std::string backup_origin(table where, std::string_view record) {
  auto created_at = [](auto r) { return std::to_string(r.getCreatedAt()); };
  if (where == table::custom_volumes) return volume_record::from_bytes(record).read(created_at);
  auto instance = spec_record::from_bytes(record);
  auto uuid = config_in(instance)["volatile.uuid"];
  return instance.read(created_at) + (uuid.empty() ? "" : "-") + uuid;
}

std::string backup_origin(const job_record& job) { return std::to_string(job.created_at); }

std::string backup_subject(const snapshot& records, const record_key& of) {
  if (auto id = id_of_record(records, of).id; !id.empty()) return id;
  auto record = records.get(of.first, of.second);
  return record ? backup_origin(of.first, *record) : "";
}

coverage_record coverage_of(const snapshot& records, const job_record& job, const std::string& subject) {
  auto repository = sha256_hex(normalized_repository(job));
  auto found = load<schema::BackupCoverage>(records, table::counters, coverage_key(job, subject));
  if (found && found->read([&](auto c) { return view(c.getRepository()) == repository; })) return *found;
  return coverage_record::make([&](auto c) { c.setRepository(repository); });
}

write put_stored(const job_run& run, const std::string& subject, int64_t stored_at) {
  return put(table::counters, coverage_key(run.job, subject),
             changed(coverage_of(run.context.records(), run.job, subject), [&](auto c) {
               c.setStoredAt(stored_at);
               c.setSeries(run.series);
             }));
}

outcome<void> record_test(const job_run& run, const std::string& subject) {
  return run.context.commit_planned([&](const snapshot& records) {
    auto key = coverage_key(run.job, subject);
    return batch{{unchanged(records, table::counters, key)},
                 {put(table::counters, key,
                      changed(coverage_of(records, run.job, subject), [](auto c) { c.setTestedAt(now_ns()); }))}};
  });
}

outcome<void> forget_coverage_of_deleted(const job_run& run) {
  batch out;
  if (auto records = run.context.records(); has_ids(records) && !run.is_dry)
    for (const auto& key : keys_of(records, table::counters, coverage_key(run.job, "")))
      if (!record_with_id(records, key.substr(key.rfind('/') + 1))) out.writes.push_back(erase(table::counters, key));
  return out.writes.empty() ? outcome<void>{} : run.context.commit(out);
}

outcome<std::vector<stored_backup>> identified_backups(job_run& run) {
  auto all = TRY(in_repository(run, list_backups));
  auto owner = owner_of_backups(run);
  for (auto& one : all) {
    if (one.of.type == unreadable_backup) run.findings->is_damaged = true;
    if (!one.of.origin.empty() || one.of.type == "server" || !owner.has_names_of(one)) continue;
    auto origin = origin_of_untagged(run, one);
    if (origin || origin.error().code != fault::not_found)
      one.of.origin = TRY(origin); // another member may have deleted it
  }
  link_histories(all);
  auto lacks_id = [](const auto& one) { return one.of.id.empty() && one.of.type != "server"; };
  auto subjects = std::ranges::any_of(all, lacks_id) ? subjects_by_origin(run.context.records()) : config_map{};
  for (auto& one : all)
    if (lacks_id(one)) one.of.id = get(subjects, one.of.origin);
  return all;
}

std::map<std::string, stored_backup> latest_backups(const job_run& run, const std::vector<stored_backup>& all) {
  auto owner = owner_of_backups(run);
  std::map<std::string, stored_backup> out;
  for (bool is_own : {false, true})
    for (const auto& one : all)
      if (owner.has_names_of(one) && owner.owns(one) == is_own)
        out[one.of.type == "server" ? one.of.type : one.of.id] = one;
  return out;
}

// A record that has changed since before the list was read is newer than the list.
outcome<std::vector<stored_backup>> reconciled_backups(job_run& run) {
  std::map<std::string, coverage_record> before;
  if (auto records = run.context.records(); !run.is_dry)
    for (auto where : {table::instances, table::custom_volumes})
      for (const auto& key : keys_of(records, where)) {
        auto subject = backup_subject(records, {where, key});
        before.emplace(subject, coverage_of(records, run.job, subject));
      }
  auto all = TRY(identified_backups(run));
  auto latest = latest_backups(run, all);
  // A record has the time of the snapshot, which is earlier than restic's.
  std::erase_if(before, [&](const auto& one) {
    auto recorded = one.second.read([](auto c) { return c.getStoredAt(); }), real = latest[one.first].created_at;
    return recorded == 0 ? real == 0 : real >= recorded;
  });
  auto correct = [&](const snapshot& records) {
    batch out{{job_unchanged(records, run.job)}};
    for (const auto& one : before) {
      if (coverage_of(records, run.job, one.first).bytes() != one.second.bytes()) continue;
      auto key = coverage_key(run.job, one.first);
      auto real = latest[one.first].created_at;
      out.conditions.push_back(unchanged(records, table::counters, key));
      out.writes.push_back(real == 0
                               ? erase(table::counters, key)
                               : put(table::counters, key, changed(one.second, [&](auto c) { c.setStoredAt(real); })));
    }
    return out;
  };
  if (!before.empty()) TRY(run.context.commit_planned(correct));
  if (!run.state().read([](auto s) { return s.getHasRecords(); }))
    TRY(run.change_state([](auto s) { s.setHasRecords(true); }));
  TRY(clear_unavailability(run));
  return all;
}

} // namespace troupe
