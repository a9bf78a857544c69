#include "gateway/apply/sequence_check.hpp"

#include "actors/projects/instance_admission.hpp"
#include "actors/records/members.hpp"
#include "actors/records/names.hpp"
#include "actors/storage/trash_plans.hpp"
#include "gateway/apply/change_commit.hpp"
#include "messages/try.hpp"

namespace troupe {
namespace {

// The errors of the planners are only for a caller whom the routes let in. False: that is not known yet.
outcome<bool> authorize_changes(const api_session& session, const change_set& all) {
  if (session.head.who.level == trust::full) return true;
  for (const auto& one : all.changes) {
    if (all.includes("create", {"project", "", "/1.0/projects/" + one.of.project})) return false;
    if (one.action != "create" && one.action != "update") continue;
    if (!TRY(one.action == "create" ? session.may("POST", one.of.collection()) : session.may("PUT", one.of)))
      return failure_of(one.of, {fault::forbidden, "not authorized"});
  }
  return true;
}

// Another member has its own hardware, volumes and network keys.
bool may_differ_on_member(const snapshot& records, const planned_change& one, const error& why) {
  if (!is_clustered(records) || why.code == fault::forbidden || why.code == fault::in_use) return false;
  if (one.of.type != "instance") return one.of.type == "storage_volume" || one.of.type == "network";
  auto profiles =
      one.body.contains("profiles") && one.body["profiles"].is_array() ? one.body["profiles"] : nlohmann::json::array();
  return check_instance_name(one.of.name()) &&
         check_profiles(records, find_project(records, one.of.project), profiles.get<std::vector<std::string>>());
}

outcome<std::vector<std::string>> check_on_records(const api_session& session, const std::vector<planned_change>& all) {
  std::vector<std::string> notes;
  auto records = session.with.db.read();
  for (const auto& one : all) {
    if (one.action == "delete" && one.to_trash && !has_trash(records, one.of.project))
      return failure_of(one.of,
                        {fault::invalid, "It cannot go to the trash; change trash.expiry in an apply of its own"});
    auto commit = commit_of_change(session, records, one);
    if (commit) records.add(commit->writes);
    if (commit && has_remote_source(one) && !one.had_dry_run)
      notes.push_back(one.of.title() + ": only the run looks up its remote image");
    if (commit) continue;
    auto why = shown_error(session.head.who, commit.error());
    if (!may_differ_on_member(records, one, why)) return failure_of(one.of, why);
    if (!std::all_of(&one, all.data() + all.size(),
                     [](const auto& later) { return later.had_dry_run || later.action == "start"; }))
      notes.push_back(
          one.of.title() +
          " and the changes after it are fully validated only by the run, on their own members. This member says: " +
          why.message);
    break;
  }
  return notes;
}

} // namespace

outcome<void> check_in_sequence(const api_session& session, change_set& changes) {
  if (changes.changes.empty() || (changes.kind == "apply.revert" && !changes.reverts_apply)) return {};
  if (!TRY(authorize_changes(session, changes))) {
    changes.notes.emplace_back(
        "Only the run validates the resources of a new project, because your permissions there are not known yet");
    return {};
  }
  auto notes = TRY(run_blocking(*session.with.long_work, [&] { return check_on_records(session, changes.changes); }));
  changes.notes.insert(changes.notes.end(), notes.begin(), notes.end());
  return {};
}

} // namespace troupe
