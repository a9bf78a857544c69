#include "actors/events/durable_scope.hpp"

#include "actors/records/cluster_features.hpp"
#include "actors/records/versioned_ids.hpp"
#include "messages/entitlements.hpp"
#include "messages/rights.hpp"

namespace troupe {

bool uses_full_durable_names(const principal& who) { return who.may("admin", the_server()); }

std::string project_of_durable(std::string_view full_name) {
  full_name.remove_prefix(full_name.starts_with('@') ? 1 : 0);
  auto mark = full_name.rfind('~');
  return std::string{mark == std::string_view::npos ? "" : full_name.substr(0, mark)};
}

std::string short_durable_name(std::string_view full_name) {
  auto project = project_of_durable(full_name);
  return std::string{full_name}.erase(full_name.starts_with('@') ? 1 : 0, project.empty() ? 0 : project.size() + 1);
}

std::string full_durable_name(const header& head, const std::string& name) {
  return uses_full_durable_names(head.who)
             ? name
             : std::string{name}.insert(name.starts_with('@') ? 1 : 0, head.project + '~');
}

bool may_use_durable(const header& head, const durable_facts& facts) {
  const auto& who = head.who;
  if (uses_full_durable_names(who)) return true;
  if (project_of_durable(facts.name) != head.project || !who.may("can_view_events", the_project(head.project)))
    return false;
  return who.level == trust::restricted || facts.owner == who.username ||
         who.may("operator", the_project(head.project));
}

outcome<void> bind_to_project(const snapshot& records, durable_facts& facts) {
  auto project = project_of_durable(facts.name);
  if (project.empty()) return {};
  if (!all_members_have_format(records, automation_format))
    return fail(fault::unsupported, "A subscription of a project needs a newer release on all cluster members");
  facts.project_id = id_of_record(records, {table::projects, project}).id;
  if (facts.project_id.empty()) return fail(fault::not_found, "Project not found");
  auto prefix = subject_part(project) + '.';
  if (facts.filter.subjects.empty()) facts.filter.subjects = {prefix + '>'};
  for (const auto& subject : facts.filter.subjects)
    if (!subject.starts_with(prefix))
      return fail(fault::forbidden, "The subjects of this project's subscriptions must start with \"" + prefix + '"');
  return {};
}

bool is_orphan(const snapshot& records, const durable_facts& facts) {
  return !facts.project_id.empty() &&
         id_of_record(records, {table::projects, project_of_durable(facts.name)}).id != facts.project_id;
}

} // namespace troupe
