#include "actors/jobs/job_selection.hpp"
#include "actors/jobs/replicator.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "messages/time.hpp"
#include "messages/try.hpp"

namespace troupe {
namespace {

/// False: it has failed over to this server, and stays as it is. Only a source that has run or failed back since then
/// can overwrite it.
outcome<bool> needs_replica(const job_run& run, const std::string& key, const source_instance& of) {
  auto records = run.context.records();
  auto state = find_replica(records, run.job, {table::instances, key});
  if (!state || !state->has_failed_over) return true;
  if (!state->origin.empty() && state->origin != source_instance_origin(of.shown))
    return fail(fault::already_exists, "Another instance of that name has failed over to this server");
  auto started_at = from_rfc3339(of.shown.value("last_used_at", "")).value_or(0);
  auto here = *own_instance(records, key);
  bool has_failed_back =
      is_true(config_in(here)[start_protection]) && of.shown.value("config", config_map{}).contains(replica_origin_key);
  if ((has_failed_back || (started_at > state->updated_at && !has_run_since(records, here, started_at))) &&
      run.post.read([](auto p) { return p.getOverwrite(); }))
    return true;
  if (!of.runs()) return false;
  return fail(
      fault::wrong_state,
      "It has failed over to this server, but also runs on the source. After a failback, run the job with --overwrite");
}

} // namespace

outcome<void> run_replication(job_run& run) {
  TRY(convert_replicas(run));
  replicator work{run, TRY(replication_source::connect(run))};
  TRY(work.follow_source());
  size_t replicated = 0;
  std::vector<std::string> missing;
  auto selected = work.selected();
  run.note("The selection",
           selected.empty() ? fail(fault::not_found, "The job selects no instance") : work.check_listed_instances());
  auto replicate = [&](const source_instance& one) {
    auto title = "Instance " + in_project(one.project, one.name);
    run.show(title);
    auto is_due = needs_replica(run, work.replica_key(one), one);
    auto done = is_due.and_then(
        [&](bool yes) { return yes ? work.replicate(one, one.shown.value("status", "")) : outcome<void>{}; });
    replicated += done && !run.is_dry ? 1 : 0;
    bool skips = !is_due.value_or(true);
    run.report({title, skips ? "skip" : "replicate", work.id_on_source(one.url()),
                skips ? "It has failed over to this server" : ""},
               done);
  };
  std::vector<job_task> items;
  for (const auto& one : selected) {
    items.push_back({[&] { replicate(one); }});
    if (!find_replica(run.context.records(), run.job, {table::instances, work.replica_key(one)}))
      missing.push_back(work.replica_key(one));
  }
  // Before the work too, because the source may die during it.
  auto record_missing = [&] {
    return run.change_state([&](auto s) { fill(s.initUnreplicated(count(missing)), missing); });
  };
  TRY(record_missing());
  run.for_each({"instances", "Replicate the instances"}, "instances", items);
  auto replicas = all_replicas(run);
  if (std::erase_if(missing, [&](const auto& key) { return replicas.contains({table::instances, key}); }) > 0)
    TRY(record_missing());
  for (const auto& [key, state] : replicas)
    if (work.is_deleted(key.second))
      run.report({item_title(key), "keep", state.source_id, "It was deleted on the source"});
  work.note_outdated_replicas();
  run.context.metadata["replicated"] = std::to_string(replicated);
  work.report_to_source();
  return run.result();
}

} // namespace troupe
