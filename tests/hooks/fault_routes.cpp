#include "actors/messaging/actor_directory.hpp"
#include "actors/operations/saga.hpp"
#include "gateway/rest/routes.hpp"
#include "messages/json_text.hpp"
#include "runtime/test_points.hpp"
#include "tests/hooks/armed_points.hpp"

#include <caf/send.hpp>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

using nlohmann::json;

json all_moments() {
  auto out = json::array();
  for (auto& each : moments())
    out.push_back({{"name", each.name}, {"of_step", each.of_step}, {"of_undo", each.of_undo}});
  return out;
}

outcome<void> kill_actor(const services& with, const std::string& id) {
  for (auto& info : with.actors->all())
    if (auto actor = info->id == id ? caf::actor_cast<caf::actor>(info->address) : nullptr) {
      caf::anon_send_exit(actor, caf::exit_reason::kill);
      return {};
    }
  return fail(fault::not_found, "Actor not found");
}

outcome<void> act(const services& with, const json& wanted) {
  if (wanted.contains("kill")) {
    auto name = wanted["kill"].value("name", "");
    return kill_actor(with, wanted["kill"].value("kind", "") + (name.empty() ? "" : '/' + name));
  }
  if (wanted.contains("arm") && wanted["arm"].is_string()) return arm_fault_points(wanted["arm"].get<std::string>());
  return fail(fault::invalid, "Either \"arm\" or \"kill\" is required");
}

void get_faults(const rest_request& from) {
  std::vector<std::string> sagas{saga_kinds().begin(), saga_kinds().end()};
  reply_sync(from, dump_json(json{{"sagas", sagas}, {"moments", all_moments()}}));
}

void post_faults(const rest_request& from) {
  auto body = json_body(from);
  auto done = body ? act(from.with(), *body) : outcome<void>{tl::unexpected{body.error()}};
  done ? reply_sync(from, "{}") : reply_error(from, done.error());
}

} // namespace

// The linker sends the calls of resource_routes here; see tests/CMakeLists.txt.
std::vector<route> shipped_routes() asm("__real__ZN6troupe15resource_routesEv");
std::vector<route> routes_with_faults() asm("__wrap__ZN6troupe15resource_routesEv");

std::vector<route> routes_with_faults() {
  auto out = shipped_routes();
  if (!has_fault_points()) return out;
  out.push_back({"GET", "/internal/faults", access::admin, get_faults});
  out.push_back({"POST", "/internal/faults", access::admin, post_faults, false, starts::other});
  return out;
}

} // namespace troupe
