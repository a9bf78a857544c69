#include "gateway/views/event_scope.hpp"

#include "actors/events/event_filter.hpp"
#include "actors/records/project_shares.hpp"
#include "actors/records/resource_tables.hpp"
#include "actors/records/versioned_ids.hpp"
#include "gateway/trust/trust.hpp"
#include "messages/config_key.hpp"
#include "messages/percent.hpp"
#include "messages/rights.hpp"
#include "messages/try.hpp"

#include <algorithm>

namespace troupe {

namespace {

std::string project_of(std::string_view word) {
  return word == "_" ? "" : percent_decoded(word).value_or(std::string{word});
}

bool sees_server_events(const principal& who) { return who.may("can_view_privileged_events", the_server()); }

bool sees_values(const principal& who, std::string_view project, std::string_view path) {
  // Viewers do not see all the config of these.
  bool is_for_editors = has_word("server storage_pool network", guard_of_path(project, path).type);
  return visibility_of(who, project, path) >= (is_for_editors ? visibility::whole : visibility::without_secrets);
}

} // namespace

bool may_follow(const principal& who, std::string_view project) {
  return project.empty() ? sees_server_events(who) : who.may("can_view_events", the_project(project));
}

std::vector<std::string> usual_subjects(const principal& who, const std::string& project) {
  if (!sees_server_events(who)) return {subject_part(project) + ".>"};
  return {subject_part(project) + ".>", "_.>"};
}

std::vector<std::string> all_subjects_of(const principal& who, const snapshot& records) {
  if (who.level == trust::full) return {};
  if (may_follow(who, "*") && sees_server_events(who)) return {"*.>"};
  std::vector<std::string> out;
  for (auto& project : keys_of(records, table::projects, ""))
    if (may_follow(who, project) && (!is_tenant(who) || check_not_suspended(records, project)))
      out.push_back(subject_part(project) + ".>");
  if (sees_server_events(who)) out.emplace_back("_.>");
  return out;
}

std::string_view path_of_source(schema::Event::Reader event) {
  auto source = view(event.getSource());
  return source.substr(0, source.find("?project="));
}

// Permissions name their resources. So those that a stream has begun with may be stale, and one on a name says nothing
// about a former resource of that name.
bool may_see_changes(const store& db, const principal& who, schema::Event::Reader event) {
  if (who.level == trust::full) return true;
  auto project = view(event.getProject()), path = path_of_source(event);
  if (who.level != trust::granted) return sees_values(who, project, path);
  auto records = db.read();
  auto now = who;
  give_rights(now, records);
  if (!sees_values(now, project, path)) return false;
  for (auto id : {event.getResourceId(), event.getParentId()})
    if (auto key = record_with_id(records, view(id))) {
      auto at = address_of_record(*key, records.get(key->first, key->second).value());
      if (sees_values(now, at.project, at.path)) return true;
    }
  auto any_other = guard_of_path(project, path);
  if (event.getResourceId().size() == 0 || any_other.name.empty()) return true;
  any_other.name += '\n';
  return now.may("can_view", any_other);
}

message<schema::Event> as_seen_by(const store& db, const principal& who, const message<schema::Event>& event) {
  bool is_visible = who.level == trust::full ||
                    event.read([&](schema::Event::Reader e) { return !e.hasChanges() || may_see_changes(db, who, e); });
  return is_visible ? event : changed(event, [](schema::Event::Builder e) { e.disownChanges(); });
}

outcome<void> judge_event_scope(const principal& who, bool durable, const std::vector<std::string>& subjects) {
  if (who.level == trust::full || (durable && subjects.empty())) return {}; // see durable_scope.hpp
  bool own = !subjects.empty() && std::all_of(subjects.begin(), subjects.end(), [&](auto& subject) {
    auto dot = subject.find('.');
    if (dot == subject.npos) return subject == ">" && may_follow(who, "*") && sees_server_events(who);
    auto word = std::string_view{subject}.substr(0, dot);
    return may_follow(who, project_of(word)) && (word != "*" || sees_server_events(who)); // which is "_", too
  });
  if (own) return {};
  return fail(fault::forbidden, "You can follow the events of your projects only");
}

outcome<void> check_subjects_active(const principal& who, const snapshot& records,
                                    const std::vector<std::string>& subjects) {
  if (!is_tenant(who)) return {};
  for (const auto& subject : subjects)
    TRY(check_not_suspended(records, project_of(subject.substr(0, subject.find('.')))));
  return {};
}

} // namespace troupe
