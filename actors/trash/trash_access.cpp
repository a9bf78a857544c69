#include "actors/trash/trash_access.hpp"

#include "actors/records/members.hpp"
#include "actors/records/project_homes.hpp"
#include "messages/rights.hpp"

namespace troupe {
namespace {

bool may_in_trash(const snapshot& records, const principal& who, const trash_record& entry, const std::string& verb) {
  return entry.read([&](schema::TrashEntry::Reader e) {
    auto project = project_of_entry(records, e);
    return project.empty() ? who.may("admin", the_server())
                           : who.may("can_" + verb + '_' + text(e.getType()) + 's', the_project(project));
  });
}

} // namespace

outcome<trash_record> trash_entry_for(const snapshot& records, const principal& who, std::string_view id,
                                      const std::string& verb) {
  auto entry = find_in_trash(records, id);
  if (!entry || !may_in_trash(records, who, *entry, "view")) return fail(fault::not_found, "Trash entry not found");
  if (!may_in_trash(records, who, *entry, verb)) return fail(fault::forbidden, "not authorized");
  return *entry;
}

trash_record shown_trash_entry(const snapshot& records, const trash_record& entry) {
  return changed(entry, [&](schema::TrashEntry::Builder e) {
    if (auto project = project_of_entry(records, e); !project.empty()) e.setProject(project);
    e.setLocation(shown_location(records, text(e.asReader().getLocation())));
    e.disownRecords();
    e.disownVolumes();
    e.disownFiles();
    e.disownHolders();
    e.disownDisks();
  });
}

std::vector<trash_record> shown_trash(const snapshot& records, const principal& who, const std::string& project) {
  auto volumes_home = project.empty() ? project : home_of(records, project, feature::volumes);
  auto is_listed = [&](schema::TrashEntry::Reader e) {
    return project.empty() || view(e.getProject()) == (e.getType() == "instance" ? project : volumes_home);
  };
  std::vector<trash_record> out;
  for (const auto& entry : all_trash(records))
    if (may_in_trash(records, who, entry, "view"))
      if (auto shown = shown_trash_entry(records, entry); shown.read(is_listed)) out.push_back(shown);
  return out;
}

} // namespace troupe
