#include "actors/jobs/tenant_backups.hpp"

#include "actors/jobs/backups.hpp"
#include "actors/projects/allowed_members.hpp"
#include "actors/records/project_shares.hpp"
#include "actors/records/versioned_ids.hpp"
#include "messages/rights.hpp"
#include "messages/try.hpp"
#include "runtime/log.hpp"

namespace troupe {

outcome<void> check_job_offered(const snapshot& records, const header& head, const std::string& job) {
  if (!is_tenant(head.who)) return {};
  if (!head.who.may("operator", the_project(head.project))) return fail(fault::forbidden, "not authorized");
  if (std::ranges::count(words_of(get(project_config(records, head.project), "restricted.backups.jobs")), job) > 0)
    return {};
  return fail(fault::forbidden, "not authorized: project \"" + head.project +
                                    "\" does not allow this backup job (restricted.backups.jobs)");
}

// The name of a project may have been another tenant's. An older backup has only the ID of its instance or volume.
bool may_use_backup(const job_run& run, const stored_backup& backup) {
  const auto& head = *run.context.head;
  if (!is_tenant(head.who)) return true;
  auto records = run.context.records();
  if (!backup.of.project_id.empty())
    return backup.of.project_id == id_of_record(records, {table::projects, head.project}).id;
  auto original = record_with_id(records, backup.of.id);
  return backup.of.project == head.project && original && original->second.starts_with(head.project + '/');
}

outcome<void> check_own_backup(job_run& run, const std::string& id) {
  if (!is_tenant(run.context.head->who)) return {};
  for (const auto& backup : TRY(in_repository(run, list_backups)))
    if (backup.id == id && may_use_backup(run, backup)) return {};
  return fail(fault::not_found, "Backup not found");
}

outcome<void> check_restores_into(const job_run& run, const std::string& project) {
  const auto& head = *run.context.head;
  if (!is_tenant(head.who) || project == head.project) return {};
  return fail(fault::forbidden, "You can restore this backup only into the project \"" + head.project + '"');
}

outcome<void> check_restores_here(const job_run& run) {
  auto records = run.context.records();
  auto member = find_member(records, own_member(records));
  if (!member || !is_tenant(run.context.head->who)) return {};
  auto refusal = refusal_by_groups(*member, allowed_groups(records, run.context.head->project));
  return refusal.empty() ? outcome<void>{} : fail(fault::forbidden, "Cluster member " + member->name + ' ' + refusal);
}

void hide_repository(const job_run& run, error& why) {
  auto words = lower(why.message);
  if (!is_tenant(run.context.head->who) ||
      (words.find("repo") == std::string::npos && words.find("restic") == std::string::npos &&
       why.code != fault::backend_failed))
    return;
  log().warn("Backup job {}: {}", run.job.name, why.message);
  why.message = "The repository cannot be read; the server's log has the reason";
}

} // namespace troupe
