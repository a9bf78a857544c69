#include "actors/jobs/repository_state.hpp"

#include "actors/jobs/backups.hpp"
#include "actors/jobs/job_status.hpp"
#include "actors/records/project_shares.hpp"
#include "runtime/base/sha256.hpp"

namespace troupe {
namespace {

// In table::counters. The value is the time of the last such finding.
std::string finding_key(const job_record& job, const char* finding) {
  return "backup repository/" + sha256_hex(normalized_repository(job)) + '/' + finding;
}
std::string damage_key(const job_record& job) { return finding_key(job, "damaged"); }
std::string unavailability_key(const job_record& job) { return finding_key(job, "unavailable"); }

} // namespace

// Release 1.0.553 and earlier store only the error of the last verification.
bool has_damaged_repository(const snapshot& records, const job_record& job) {
  if (records.get(table::counters, damage_key(job))) return true;
  return std::ranges::any_of(members_of_job(records, job), [&](member_id member) {
    return stored_job_state(records, job, member).read([](auto s) {
      return view(s.getVerify().getError()).starts_with(repository_damaged_message);
    });
  });
}

bool has_unavailable_repository(const snapshot& records, const job_record& job) {
  return records.get(table::counters, unavailability_key(job)).has_value();
}

outcome<void> record_findings(const job_run& run) {
  // restic repeats the path that a tenant has asked for in its errors, so that path could pose as damage.
  bool is_tenants_read = is_tenant(run.context.head->who) && run.context.id().empty();
  if (run.is_dry || is_tenants_read) return {};
  batch out;
  auto now = std::to_string(now_ns());
  if (run.findings->is_damaged) out.writes.push_back({table::counters, damage_key(run.job), now});
  if (run.findings->is_unavailable) out.writes.push_back({table::counters, unavailability_key(run.job), now});
  return out.writes.empty() ? outcome<void>{} : run.context.commit(out);
}

condition present_damage(const job_run& run) {
  return unchanged(run.context.records(), table::counters, damage_key(run.job));
}

outcome<void> clear_damage(const job_run& run, const condition& repaired) {
  if (run.is_dry || !repaired.value) return {};
  auto cleared = run.context.commit({{repaired}, {erase(repaired.where, repaired.key)}});
  return !cleared && cleared.error().code == fault::precondition ? outcome<void>{} : cleared;
}

outcome<void> clear_unavailability(const job_run& run) {
  if (run.is_dry || !has_unavailable_repository(run.context.records(), run.job)) return {};
  return run.context.commit({{}, {erase(table::counters, unavailability_key(run.job))}});
}

} // namespace troupe
