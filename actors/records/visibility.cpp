#include "actors/records/visibility.hpp"

#include "messages/percent.hpp"

namespace troupe {

entity guard_of_path(std::string_view project, std::string_view path) {
  for (; path.size() > std::string_view{"/1.0"}.size(); path = path.substr(0, path.rfind('/')))
    if (auto found =
            entity_of("", shown_url(path) + "?project=" + percent_encoded(project.empty() ? "default" : project)))
      return *found;
  return the_server();
}

visibility visibility_of(const principal& who, std::string_view project, std::string_view path) {
  if (who.level == trust::full) return visibility::whole;
  auto guard = guard_of_path(project, path);
  if (guard.type == "server") { // no permission names it
    if (who.may("admin", guard)) return visibility::whole;
    bool is_common = path == "/1.0" || path.starts_with("/1.0/cluster/");
    bool is_of_project = path.starts_with("/1.0/documents/") || path.starts_with("/1.0/trash/");
    return is_common || (is_of_project && who.may_see(project)) ? visibility::without_secrets : visibility::none;
  }
  // A restricted client may change the networks of its projects, but not those of the host.
  bool is_hosts = who.level == trust::restricted && guard.type == "network" && guard.project == "default";
  if (!is_hosts && who.may("can_edit", guard)) return visibility::whole;
  return guard.type == "storage_pool" || who.may("can_view", guard) ? visibility::without_secrets : visibility::none;
}

bool may_see_url(const principal& who, std::string_view url) {
  constexpr std::string_view mark = "?project=";
  auto at = url.find(mark);
  auto project = at == std::string_view::npos ? "default" : url.substr(at + mark.size());
  return visibility_of(who, project.substr(0, project.find('&')), url.substr(0, url.find('?'))) != visibility::none;
}

error shown_error(const principal& who, error why) {
  if (why.code != fault::in_use || !why.entity.starts_with("/1.0/") || may_see_url(who, why.entity)) return why;
  return {why.code, "It is in use by a resource that you may not see"};
}

} // namespace troupe
