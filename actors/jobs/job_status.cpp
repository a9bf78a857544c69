#include "actors/jobs/job_status.hpp"

#include "actors/config/schedule.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/jobs/job_run.hpp"
#include "messages/json.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

outcome<void> erase_job_states(resource_change& change) {
  if (change.creates() || change.is(change_verb::REMOVE))
    erase_all(change.plan.commit, change.records, table::counters, job_state_prefix(*change.id.kind, change.name()));
  return {};
}

void show_job_states(const resource_view& shown, std::string& json) {
  auto job = find_job(shown.records, shown.id.kind->type, shown.id.names.back());
  if (!shown.with_state || !job) return;
  write_json_name(json, "state");
  json += job_states_json(shown.records, *job);
}

} // namespace

// A replication job whose member is gone falls to the first member, which reports that.
std::vector<member_id> members_of_job(const snapshot& records, const job_record& job) {
  if (!is_clustered(records)) return {0};
  std::vector<member_id> out;
  for (auto& member : all_members(records))
    if (!member.is_witness) out.push_back(member.id);
  if (job.is_backup() || out.empty()) return out;
  auto named = member_named(records, get(job.config, "member"));
  return {named ? named->id : out.front()};
}

bool runs_here(const snapshot& records, const job_record& job) {
  return std::ranges::count(members_of_job(records, job), own_member(records)) > 0;
}

std::optional<int64_t> scheduled_after(const job_record& job, const char* key, int64_t ns) {
  return schedule::parse(get(job.config, key))
      .value_or(schedule{})
      .next_after(std::max(ns, job.created_at) / second_ns);
}

std::optional<int64_t> overdue_at(const job_record& job, const job_state& state) {
  return overdue_at(job, state.read([](auto s) { return s.getRun().getSucceededAt(); }));
}

std::optional<int64_t> overdue_at(const job_record& job, int64_t last_success) {
  auto due = scheduled_after(job, "schedule", last_success);
  auto grace = value_or_default(hooks_of(*job.kind).keys, job.config, "schedule.grace");
  return due ? std::optional{later_by(*due, grace).value_or(*due)} : due;
}

job_state shown_job_state(const snapshot& records, const job_record& job, member_id member) {
  auto stored = stored_job_state(records, job, member);
  return changed(stored, [&](schema::JobState::Builder state) {
    state.setPassword("");
    state.setLocation(shown_location(records, location_of_member(std::max(member, first_member))));
    if (!is_paused(job)) state.setNextRunAt(scheduled_after(job, "schedule", now_ns()).value_or(0) * second_ns);
    state.setOverdue(overdue_at(job, stored).value_or(INT64_MAX) <= now_seconds());
  });
}

std::vector<job_state> shown_job_states(const snapshot& records, const job_record& job) {
  std::vector<job_state> out;
  for (auto member : members_of_job(records, job)) out.push_back(shown_job_state(records, job, member));
  return out;
}

std::string job_states_json(const snapshot& records, const job_record& job) {
  std::vector<std::string> items;
  for (auto& state : shown_job_states(records, job)) items.push_back(to_json(state));
  return '[' + joined(items, ",") + ']';
}

resource_hooks common_job_hooks() {
  return {.spec = capnp::Schema::from<schema::JobSpec>(),
          .post = capnp::Schema::from<schema::JobsPost>(),
          .put = capnp::Schema::from<schema::JobPut>(),
          .apply = erase_job_states,
          .shows_used_by = false,
          .show = show_job_states};
}

outcome<void> trim_secrets(std::span<const config_key> keys, config_map& config) {
  constexpr std::string_view byte_order_mark = "\xEF\xBB\xBF";
  for (auto& row : keys) {
    auto found = config.find(row.key);
    if (!row.secret || found == config.end()) continue;
    std::string_view value = found->second;
    if (value.starts_with(byte_order_mark)) value.remove_prefix(byte_order_mark.size());
    value = trimmed(value, "\r\n");
    if (value.empty() || value.find_first_of("\r\n") != value.npos)
      return fail(fault::invalid, "The key " + found->first + " must be one line that is not empty");
    found->second = std::string{value};
  }
  return {};
}

outcome<void> settle_job_config(resource_change& change, const config_map& config) {
  if (auto condition = get(config, "match"); !condition.empty() && !condition.starts_with("user."))
    return fail(fault::invalid, "The key match must be user.KEY or user.KEY=VALUE");
  for (auto* key : {"schedule", "verify.schedule", "prune.schedule", "drill.schedule"})
    if (TRY(schedule::parse(get(config, key))).at_startup())
      return fail(fault::invalid, std::string{"The key "} + key + " of a job cannot have @startup");
  fill(change.after.as<schema::JobSpec>().initConfig(count(config)), config);
  return {};
}

} // namespace troupe
