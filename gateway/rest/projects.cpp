#include "actors/projects/network_limit.hpp"
#include "actors/projects/project_limits.hpp"
#include "gateway/rest/request.hpp"
#include "gateway/rest/routes.hpp"

namespace troupe {
namespace {

using project_record = message<schema::ProjectSpec>;

std::string state_json(const snapshot& records, const project_record& project) {
  auto [name, config] = project.read([](schema::ProjectSpec::Reader p) {
    return std::pair{text(p.getName()), to_map(p.getConfig())};
  });
  auto sum = use_of_project(records, name, [](std::string_view) { return false; });
  auto states = limit_states(config, sum);
  states.push_back(network_limit(records, name, config));
  std::string resources = "{";
  for (auto& one : states) {
    write_json_name(resources, one.name);
    resources += "{\"Limit\":" + std::to_string(one.limit) + ",\"Usage\":" + std::to_string(one.usage) + '}';
  }
  resources += '}';
  return "{\"resources\":" + resources + '}';
}

} // namespace

void get_project_state(const rest_request& from) {
  reply_from_blocking_thread(from, [from]() -> outcome<std::string> {
    auto records = from.with().db.read();
    auto project = load<schema::ProjectSpec>(records, table::projects, from.parameter(0));
    if (!project || !from.head->who.may("can_view", the_project(from.parameter(0))))
      return fail(fault::not_found, "Project not found");
    return state_json(records, *project);
  });
}

} // namespace troupe
