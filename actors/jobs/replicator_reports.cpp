#include "actors/jobs/job_status.hpp"
#include "actors/jobs/replicator.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/shared_pools.hpp"
#include "actors/records/versioned_ids.hpp"
#include "messages/json_text.hpp"
#include "messages/time.hpp"
#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"

// The source stores the standby's report in its database. If it later shows an older report than it has acknowledged,
// it was restored from a copy, and its data may be older than the replicas.

namespace troupe {
namespace {

/// When each replica was updated, by the ID of its source.
using replica_times = std::map<std::string, int64_t>;

std::string report_id_of(const job_run& run) { return uuid_of(server_id(run.with.db) + run.job.name); }

// In table::counters.
std::string acknowledged_times_key(const job_record& job) { return job_state_prefix(*job.kind, job.name) + "reported"; }

replica_times acknowledged_times(const job_run& run) {
  const auto records = run.context.records();
  return parse_json(records.get(table::counters, acknowledged_times_key(run.job)).value_or("{}"));
}

outcome<void> save_acknowledged_times(const job_run& run, const replica_times& times) {
  if (times == acknowledged_times(run)) return {};
  return run.context.commit_planned([&](const snapshot& records) {
    return batch{{job_unchanged(records, run.job)},
                 {write{table::counters, acknowledged_times_key(run.job), dump_json(times)}}};
  });
}

// No run updates such a volume any more.
bool is_detached_volume(const snapshot& records, const record_key& of) {
  auto volume = of.first == table::custom_volumes ? own_volume(records, of.second) : std::nullopt;
  return volume && instances_with_volume(records, place_of(*volume)).empty();
}

} // namespace

outcome<void> replicator::find_replicas_ahead_of_source() {
  const auto acknowledged = acknowledged_times(run_);
  if (acknowledged.empty() || source_.is_own_cluster() || !source_.has_extension("troupe_backup_proof")) return {};
  std::set<std::string> forgotten;
  const auto url = "/1.0/backup-status?volumes=true&all-projects=true&replica-report=" + report_id_of(run_);
  for (const auto& status : TRY(source_.call("GET", url))) {
    auto id = status.value("id", "");
    auto shown_time = from_rfc3339(status.value("last_replica_at", "")).value_or(0);
    if (acknowledged.contains(id) && shown_time < acknowledged.at(id)) forgotten.insert(id);
  }
  for (const auto& [key, state] : all_replicas(run_))
    if (!state.has_failed_over && forgotten.contains(state.source_id))
      ahead_of_source_.emplace(state.source_id, state.updated_at);
  return {};
}

bool replicator::is_ahead_of_source(const replica_state& replica) const {
  return ahead_of_source_.contains({replica.source_id, replica.updated_at});
}

// A replica that is ahead of its source is left out of the report, so that the next run finds it again.
void replicator::report_to_source() const {
  if (run_.is_dry || !source_.has_extension("troupe_backup_proof")) return;
  nlohmann::json report{{"id", report_id_of(run_)},
                        {"name", in_project(own_name(run_.context.records(), run_.with.server_name), run_.job.name)}};
  replica_times times;
  for (const auto& [key, state] : all_replicas(run_)) {
    if (state.has_failed_over || state.source_id.empty()) continue;
    if (!is_ahead_of_source(state) && is_detached_volume(run_.context.records(), key)) continue;
    times[state.source_id] = std::max(times[state.source_id], state.updated_at);
    if (is_ahead_of_source(state)) continue;
    report["replicas"].push_back(
        {{"id", state.source_id},
         {"updated_at", to_rfc3339(state.updated_at)},
         {"tested_at", to_rfc3339(state.tested_at)},
         {"overdue_at", to_rfc3339(overdue_at(run_.job, state.updated_at).value_or(0) * second_ns)}});
  }
  auto source = source_;
  auto sent = (source.is_own_cluster() ? source.choose_member(run_.setting("member")) : outcome<void>{}).and_then([&] {
    return source.call("POST", "/1.0/replica-reports", report);
  });
  if (!sent) {
    run_.report(
        {"The source's backup status", "warning", "", "It does not show the replicas: " + sent.error().message});
    return;
  }
  if (auto saved = save_acknowledged_times(run_, times); !saved)
    run_.report({"The report to the source", "warning", "", "It was not recorded: " + saved.error().message});
}

} // namespace troupe
