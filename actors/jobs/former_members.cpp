#include "actors/jobs/former_members.hpp"

#include "actors/cluster/members.hpp"
#include "actors/cluster/membership.hpp"
#include "actors/jobs/backups.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/records/lifecycle_event.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/resources/hooks.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

constexpr warning_kind inherited_job_paused{"Job of the former cluster was paused", schema::Warning::Severity::HIGH},
    password_exposed{"Removed cluster member may know a backup password", schema::Warning::Severity::MODERATE};

// The only voter has a quorum by itself, also after the other members have gone on without it.
void ask_members_of_sole_voter(job_context& context) {
  constexpr std::chrono::seconds silence{3};
  auto now = context.with.cluster->now();
  if (!now.leads() || std::ranges::count_if(now.votes, [](const auto& one) { return one.second; }) > 1) return;
  auto members = all_members(context.records());
  for (const auto& member : members)
    if (member.id != now.self && context.with.cluster->heard_from(member.id) + silence < cluster_view::clock::now())
      static_cast<void>(context.ask<void>(role::members, ask_for_peers{member.id})); // it may be down
}

/// When this server left its cluster; 0 if that event has expired.
int64_t time_of_leaving(const snapshot& records) {
  int64_t out = 0;
  for (const auto& key : keys_of(records, table::history, history_prefix("cluster", "", "cluster")))
    if (auto event = load<schema::Event>(records, table::events, event_key(event_seq(key))))
      event->read([&](auto e) { out = e.getAction() == "cluster-disabled" ? e.getTime() : out; });
  return out;
}

// A server without a cluster stores its state as the first member.
bool has_run_in_cluster(const snapshot& records, const job_record& job) {
  auto prefix = job_state_prefix(*job.kind, job.name);
  return std::ranges::any_of(keys_of(records, table::counters, prefix), [&](const std::string& key) {
    return parse_number<member_id>(key.substr(prefix.size())).value_or(0) > first_member;
  });
}

std::vector<job_record> inherited_jobs(const snapshot& records) {
  auto out = all_jobs(records);
  std::erase_if(out, [&, left_at = time_of_leaving(records)](const job_record& job) {
    return job.created_at > left_at && !has_run_in_cluster(records, job);
  });
  return out;
}

void add_pause(batch& into, const snapshot& records, const header& head, job_record job) {
  auto where = table_of(*job.kind);
  auto kind = job.kind->event_prefix();
  job.config["paused"] = "true";
  job.config.erase("claim");
  into.conditions.push_back(job_unchanged(records, job));
  into.writes.push_back(
      put(where, job.name, with_config(*load<schema::JobSpec>(records, where, job.name), job.config)));
  into.events.push_back(lifecycle_event(head, kind, job.name, kind + "-updated", job.url()));
}

// In table::counters: `removed_members` when the password was set.
std::string password_age_key(const resource_kind& kind, const std::string& job) {
  return job_state_prefix(kind, job) + "removals";
}

// A member that erases its records when it leaves still has their bytes in its files.
bool has_exposed_password(const snapshot& records, const job_record& job) {
  auto before = records.get(table::counters, password_age_key(*job.kind, job.name)).value_or("");
  return job.is_backup() && removed_members(records) > parse_number<size_t>(before).value_or(0);
}

void resolve_other_warnings(const services& with, const snapshot& records, const warning_kind& kind,
                            const std::set<std::string>& urls) {
  for (const auto& url : open_warnings(records, kind))
    if (!urls.contains(url)) resolve_warning(with, kind, "", url);
}

} // namespace

bool may_schedule_jobs(const services& with) {
  auto records = with.db.read();
  auto now = with.cluster->now();
  return is_clustered(records) ? now.current && now.leader != 0 : !may_have_inherited_jobs(records);
}

// The cluster takes a commit only from a member, and that member has applied all earlier commits when it succeeds.
outcome<void> confirm_membership(const job_run& run) {
  if (run.is_dry) return {};
  if (may_have_inherited_jobs(run.context.records()))
    return fail(fault::busy, "The job may be of this server's former cluster, which is being checked; try again");
  if (is_clustered(run.context.records())) {
    ask_members_of_sole_voter(run.context);
    TRY(run.change_state([](auto) {}));
  }
  auto records = run.context.records();
  if (auto self = find_member(records, own_member(records)); self && self->state == member_state::LEAVING)
    return fail(fault::wrong_state, "This member is leaving the cluster, so it runs no backup jobs");
  return find_job(records, run.job.kind->type, run.job.name).map([](auto&&) {});
}

bool may_have_inherited_jobs(const snapshot& records) {
  return !is_clustered(records) && records.get(table::meta, former_certificate_key) &&
         !records.get(table::counters, installation_id_key);
}

// With another ID, a job that is resumed by mistake does not take the cluster's backups for its own.
outcome<void> pause_inherited_jobs(job_context& context) {
  std::vector<job_record> inherited;
  TRY(context.commit_planned([&](const snapshot& records) {
    inherited = inherited_jobs(records);
    batch out{{}, {{table::counters, installation_id_key, inherited.empty() ? "" : make_uuid_v4()}}};
    for (const auto& job : inherited) add_pause(out, records, *context.head_in(""), job);
    return out;
  }));
  for (const auto& job : inherited)
    raise_warning(context.with, inherited_job_paused, "", job.url(),
                  "The job " + job.name +
                      " belongs to the cluster that has removed this server, and may have deleted its backups since. "
                      "Delete the job here, and check the backups in the cluster");
  return {};
}

write put_fresh_password(const snapshot& records, const resource_kind& kind, const std::string& job) {
  return {table::counters, password_age_key(kind, job), std::to_string(removed_members(records))};
}

void review_former_members(const services& with, const snapshot& records, std::set<std::string>& warned) {
  std::set<std::string> paused, exposed;
  for (const auto& job : all_jobs(records)) {
    if (is_paused(job)) paused.insert(job.url());
    if (!has_exposed_password(records, job) || !is_first_online_member(records)) continue;
    exposed.insert(job.url());
    if (!warned.contains(job.url()))
      raise_warning(
          with, password_exposed, "", job.url(),
          "A server that has left the cluster may still have the password. Run troupe backup-job change-password " +
              job.name + ", and replace the repository's other credentials");
  }
  resolve_other_warnings(with, records, inherited_job_paused, paused);
  resolve_other_warnings(with, records, password_exposed, exposed);
  warned = exposed;
}

} // namespace troupe
