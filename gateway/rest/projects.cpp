#include "actors/projects/network_limit.hpp"
#include "actors/projects/project_limits.hpp"
#include "actors/projects/project_totals.hpp"
#include "actors/records/usage_totals.hpp"
#include "gateway/rest/request.hpp"
#include "gateway/rest/routes.hpp"
#include "gateway/views/project_state.hpp"

namespace troupe {
namespace {

using project_record = message<schema::ProjectSpec>;

std::string limits_json(const std::vector<limit_state>& states) {
  std::string out = "{";
  for (const auto& one : states) {
    write_json_name(out, one.name);
    out += "{\"Limit\":" + std::to_string(one.limit) + ",\"Usage\":" + std::to_string(one.usage) + '}';
  }
  return out + '}';
}

std::string state_json(const services& with, const snapshot& records, const project_record& project) {
  auto [name, config] = project.read([](schema::ProjectSpec::Reader p) {
    return std::pair{text(p.getName()), to_map(p.getConfig())};
  });
  auto sum = use_of_project(records, name);
  auto states = limit_states(config, sum);
  states.push_back(network_limit(records, name, config));
  json_list totals;
  for (const auto& month : usage_totals_of(records, name)) totals.next() += to_json(month);
  return "{\"resources\":" + limits_json(states) +
         ",\"shares\":" + limits_json(share_states(with, records, {name, config})) +
         ",\"totals\":" + std::move(totals).take() + '}';
}

} // namespace

void get_project_state(const rest_request& from) {
  reply_from_blocking_thread(from, [from]() -> outcome<std::string> {
    auto records = from.with().db.read();
    auto project = load<schema::ProjectSpec>(records, table::projects, from.parameter(0));
    if (!project || !from.head->who.may("can_view", the_project(from.parameter(0))))
      return fail(fault::not_found, "Project not found");
    return state_json(from.with(), records, *project);
  });
}

} // namespace troupe
