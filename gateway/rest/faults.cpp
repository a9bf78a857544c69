#include "actors/messaging/actor_directory.hpp"
#include "actors/operations/saga.hpp"
#include "gateway/rest/routes.hpp"
#include "messages/json_text.hpp"
#include "runtime/fault_points.hpp"

#include <caf/send.hpp>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

using nlohmann::json;

// In a daemon without fault tests this is a path like any other that does not exist.
fault_points* points_of(const rest_request& from) {
  auto* points = from.with().faults;
  if (!points) reply_error(from, {fault::not_found, "not found"});
  return points;
}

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

outcome<void> act(const services& with, fault_points& points, const json& wanted) {
  if (wanted.contains("kill")) {
    auto name = wanted["kill"].value("name", "");
    return kill_actor(with, wanted["kill"].value("kind", "") + (name.empty() ? "" : '/' + name));
  }
  if (wanted.contains("arm") && wanted["arm"].is_string()) return points.arm(wanted["arm"].get<std::string>());
  return fail(fault::invalid, "Either \"arm\" or \"kill\" is required");
}

} // namespace

// What can be made to fail: all sagas and the moments of their lives.
void get_faults(const rest_request& from) {
  auto* points = points_of(from);
  if (!points) return;
  std::vector<std::string> sagas{saga_kinds().begin(), saga_kinds().end()};
  reply_sync(from, dump_json(json{{"sagas", sagas}, {"moments", all_moments()}}));
}

void post_faults(const rest_request& from) {
  auto* points = points_of(from);
  if (!points) return;
  auto body = json_body(from);
  auto done = body ? act(from.with(), *points, *body) : outcome<void>{tl::unexpected{body.error()}};
  done ? reply_sync(from, "{}") : reply_error(from, done.error());
}

} // namespace troupe
