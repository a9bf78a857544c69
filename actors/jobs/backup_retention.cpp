#include "actors/jobs/backups.hpp"
#include "actors/jobs/former_members.hpp"
#include "actors/jobs/job_status.hpp"
#include "actors/records/cluster_features.hpp"
#include "backends/backup/reserve.hpp"
#include "messages/config_key.hpp"
#include "messages/json_text.hpp"
#include "messages/time.hpp"
#include "messages/try.hpp"

namespace troupe {
namespace {

constexpr uint32_t pinning_format = 18;

job_item item_of_backup(const stored_backup& backup, const char* action, const std::string& detail = "") {
  return {"Backup of " + backup.of.path() + " from " + to_rfc3339(backup.created_at / second_ns * second_ns), action,
          backup.id, detail};
}

outcome<void> check_may_delete(const job_run& run) {
  if (!is_true(run.setting("append_only"))) return {};
  return fail(fault::forbidden, "The job is append-only; do this on the server that prunes the repository");
}

config_map retention_settings(config_map config) {
  std::erase_if(config, [](const auto& entry) {
    return !matches_key("keep. append_only claim host paused repository", entry.first);
  });
  return config;
}

// The run may have begun hours ago, or with the records that its member had before an absence.
outcome<void> confirm_deletion(const job_run& run) {
  TRY(confirm_membership(run));
  auto now = TRY(find_job(run.context.records(), run.job.kind->type, run.job.name));
  if (retention_settings(now.config) == retention_settings(run.job.config)) return {};
  return fail(fault::precondition, "The job's settings have changed meanwhile, so it deletes nothing; run it again");
}

outcome<void> announce_backup(const job_run& run, const char* verb, const std::vector<stored_backup>& backups) {
  batch out;
  for (const auto& one : backups)
    out.events.push_back(lifecycle_event(*run.head_in(""), "backup-job", run.job.name,
                                         std::string{"backup-job-backup-"} + verb, run.job.url(),
                                         {{"backup", one.id}, {"of", one.of.path()}}));
  return out.events.empty() ? outcome<void>{} : run.context.commit(out);
}

outcome<void> forget_and_compare(job_run& run, std::vector<stored_backup> backups) {
  std::set<std::string> ids, left;
  for (const auto& one : backups) ids.insert(one.id);
  TRY(confirm_deletion(run));
  TRY(with_reserve(run, [&] { return in_repository(run, forget_in_repository, ids); }));
  TRY(run.change_state([](auto state) { state.setDeletions(state.getDeletions() + 1); }));
  for (const auto& one : TRY(reconciled_backups(run))) left.insert(one.id);
  for (const auto& one : backups)
    run.report(item_of_backup(one, "delete"),
               left.contains(one.id) ? fail(fault::forbidden, "The repository has not deleted it") : outcome<void>{});
  std::erase_if(backups, [&](const auto& one) { return left.contains(one.id); });
  return announce_backup(run, "deleted", backups);
}

outcome<void> free_space(job_run& run, bool must_prune) {
  uint64_t deletions = 0;
  for (auto records = run.context.records(); auto member : members_of_job(records, run.job))
    deletions += stored_job_state(records, run.job, member).read([](auto s) { return s.getDeletions(); });
  bool is_due = owns_repository(run) && deletions != run.state().read([](auto s) { return s.getPrunedDeletions(); });
  if (!must_prune && !is_due) return {};
  TRY(confirm_deletion(run));
  bool is_full = false;
  TRY(with_reserve(run, [&]() -> outcome<void> {
    if (std::exchange(is_full, true)) TRY(in_repository(run, prune_repository, false));
    return in_repository(run, prune_repository, true);
  }));
  renew_reserve(run);
  return run.change_state([&](auto state) { state.setPrunedDeletions(deletions); });
}

// In table::counters: the end of the last run before a restart. It stays until a run has reached the repository.
std::string recorded_until_key(const job_record& job) {
  return job_state_prefix(*job.kind, job.name) + "recorded until";
}

outcome<void> commit_to_job(job_run& run, const write& change) {
  return run.context.commit_planned([&](const snapshot& records) {
    return batch{{job_unchanged(records, run.job)}, {change}};
  });
}

// A cluster's members store backups at the same time, and one that is restored gets the records of the others.
bool needs_pins_after_restore(const job_run& run) {
  return has_retention(run.job.config) && check_may_delete(run) && !is_clustered(run.context.records());
}

outcome<void> pin_latest_backups_after(job_run& run, int64_t recorded_until) {
  const auto run_began_at = run.context.operation().read([](auto op) { return op.getCreatedAt(); });
  const auto owner = owner_of_backups(run);
  const auto all = TRY(identified_backups(run));
  std::vector<stored_backup> pinned;
  for (const auto& [subject, one] : latest_backups(run, all)) {
    if (!owner.owns(one) || one.is_pinned || one.created_at <= recorded_until || one.created_at >= run_began_at)
      continue;
    TRY(with_reserve(run, [&] { return in_repository(run, pin_backup, one.id, true); }));
    run.report(item_of_backup(one, "warning",
                              "It is newer than this server's database, which was probably restored from a copy. It "
                              "is now pinned, because it may have newer data than the backups that follow"));
    pinned.push_back(one);
  }
  return announce_backup(run, "pinned", pinned);
}

} // namespace

outcome<void> note_first_run_after_restart(job_run& run) {
  const auto key = recorded_until_key(run.job);
  if (run.is_dry || !needs_pins_after_restore(run) || run.context.records().get(table::counters, key)) return {};
  const auto recorded_until =
      std::max(run.job.created_at, run.state().read([](auto s) { return s.getRun().getEndedAt(); }));
  const std::chrono::nanoseconds uptime = std::chrono::steady_clock::now() - run.with.started;
  if (recorded_until > now_ns() - uptime.count()) return {};
  return commit_to_job(run, {table::counters, key, std::to_string(recorded_until)});
}

outcome<void> pin_unrecorded_backups(job_run& run) {
  const auto key = recorded_until_key(run.job);
  const std::string recorded_until{run.context.records().get(table::counters, key).value_or("")};
  if (run.is_dry || recorded_until.empty()) return {};
  if (needs_pins_after_restore(run)) TRY(pin_latest_backups_after(run, std::stoll(recorded_until)));
  return commit_to_job(run, erase(table::counters, key));
}

outcome<void> remove_expired_backups(job_run& run, bool must_prune) {
  TRY(check_may_delete(run));
  run.show("Removing old backups");
  auto all = TRY(reconciled_backups(run));
  auto owner = owner_of_backups(run);
  if (run.is_dry && !must_prune) // the backups that the run would add
    for (auto records = run.context.records(); const auto& one : select_for_backup(records, run.job).all())
      all.push_back(
          {"",
           now_ns(),
           {.host = owner.host, .job = owner.job, .id = backup_subject(records, one), .server = owner.server}});
  if (run.is_dry && !must_prune && stores_configuration(run))
    all.push_back({"", now_ns(), {.host = owner.host, .job = owner.job, .type = "server", .server = owner.server}});
  auto rules = rules_that_keep(all, owner, run.job.config, now_ns());
  std::vector<stored_backup> expired;
  size_t foreign = 0;
  for (const auto& one : all) {
    auto rule = rules.find(one.id);
    foreign += rule == rules.end() && owner.has_names_of(one) ? 1 : 0;
    if (rule == rules.end() || one.id.empty()) continue;
    if (rule->second.empty()) expired.push_back(one);
    if (run.is_dry && (must_prune || rule->second.empty()))
      run.report(item_of_backup(one, rule->second.empty() ? "delete" : "keep", rule->second));
  }
  if (foreign > 0)
    run.report({"The retention", "warning", "",
                "It omits " + std::to_string(foreign) +
                    " backups of another server or job with the same names. If that is gone, set claim=true"});
  if (run.is_dry) return {};
  if (!expired.empty()) TRY(forget_and_compare(run, expired));
  return free_space(run, must_prune);
}

outcome<void> prune_backups(job_run& run) {
  if (!owns_repository(run)) {
    run.report({"The retention", "skip", "", "The first online member prunes the repository"});
    return {};
  }
  TRY(run.context.step({"retention", "Remove old backups"}, [&] { return remove_expired_backups(run, true); }));
  return run.result();
}

outcome<void> delete_stored(job_run& run, const std::string& id) {
  TRY(check_may_delete(run));
  auto all = TRY(in_repository(run, list_backups));
  auto backup = TRY(find_backup(all, id));
  for (const auto& one : all)
    if (one.is_pinned &&
        (one.id == backup.id || (one.of.type != "custom" && !one.of.set.empty() && one.of.set == backup.of.set)))
      return fail(fault::in_use, "The backup is pinned; first unpin " + one.id.substr(0, 8));
  TRY(forget_and_compare(run, {backup}));
  TRY(free_space(run, true));
  return run.result();
}

outcome<void> pin_stored(job_run& run, const std::string& id, bool is_pinned) {
  TRY(check_may_delete(run));
  if (!all_members_have_format(run.context.records(), pinning_format))
    return fail(fault::unsupported, "Pinning needs a newer release on all cluster members; upgrade them first");
  TRY(confirm_membership(run));
  auto backup = TRY(find_backup(TRY(in_repository(run, list_backups)), id));
  TRY(with_reserve(run, [&] { return in_repository(run, pin_backup, backup.id, is_pinned); }));
  for (const auto& one : TRY(in_repository(run, list_backups))) {
    if (one.created_at != backup.created_at || one.of.path() != backup.of.path() || one.is_pinned != is_pinned)
      continue;
    run.context.metadata["backup"] = dump_json(nlohmann::json(one.id));
    return announce_backup(run, is_pinned ? "pinned" : "unpinned", {one});
  }
  return fail(fault::backend_failed, "The repository has not changed the backup");
}

} // namespace troupe
