#include "tests/sim/loss_round.hpp"

#include "tests/sim/setup.hpp"

namespace troupe::sim {
namespace {

// The ratio or a rule refuses some of them.
void create_random_instance(const std::string& name, const host& on) {
  auto post = empty_instance(name, one_in(8) ? local_pool : shared_pool);
  post["config"].update({{"limits.memory", std::to_string(8 + random_below(32)) + "GiB"},
                         {"boot.autostart.priority", std::to_string(random_below(3))}});
  if (one_in(10)) post["config"]["cluster.evacuate"] = "stop";
  if (one_in(4)) post["config"]["placement.group"] = any_of<std::string>({"spread", "compact"});
  if (one_in(8)) post["config"]["placement.members"] = '!' + any_running_host().name;
  if (call_to_end(any_running_host(), {"POST", "/1.0/instances?target=" + on.name, post}) && !one_in(3))
    must_call(any_running_host(), {"PUT", "/1.0/instances/" + name + "/state", {{"action", "start"}}});
}

void fill_cluster() {
  auto& first = *hosts().front();
  must_call(first, {"PATCH", "/1.0", {{"config", {{"cluster.overcommit.memory", one_in(4) ? "" : "1"}}}}});
  for (const auto* each : hosts())
    must_call(first, {"PATCH",
                      "/1.0/cluster/members/" + each->name,
                      {{"failure_domain", any_of<std::string>({"a", "b", "default"})}}});
  for (const auto* policy : {"spread", "compact"})
    must_call(first, {"POST",
                      "/1.0/placement-groups",
                      {{"name", policy},
                       {"config", config_map{{"policy", policy},
                                             {"scope", one_in(2) ? "host" : "failure-domain"},
                                             {"rigor", one_in(3) ? "permissive" : "strict"}}}}});
  for (size_t i = 0; i < 3 * hosts().size(); ++i)
    create_random_instance('c' + std::to_string(i), *hosts()[i % hosts().size()]);
  wait_for(3s); // for the members' reports
}

void compare_with_forecast(host& survivor, const json& told) {
  auto name = told.value("name", "");
  bool moves = told["outcome"] == "automatic";
  auto location = must_call(survivor, {"GET", "/1.0/instances/" + name}).value("location", "");
  require(location == told.value(moves ? "target" : "member", ""),
          name + " is on " + location + ", against the forecast");
  for (const auto* each : hosts())
    require((each->find_process(name) != 0) == (moves && told["running"] == true && each->name == location),
            "The state of " + name + " is against the forecast");
}

} // namespace

std::string run_loss_round() {
  chosen_scenario() = {one_in(2) ? scenario::fourth_host::none : scenario::fourth_host::leaves};
  form_cluster();
  fill_cluster();
  auto index = random_below(hosts().size());
  std::vector lost{hosts()[index]};
  if (hosts().size() == 3 && one_in(5)) lost.push_back(hosts()[(index + 1) % 3]);
  auto& survivor = *hosts()[(index + 2) % hosts().size()];
  auto forecast =
      must_call(survivor, {"GET", "/1.0/cluster/what-if?members=" + lost.front()->name + ',' + lost.back()->name});
  for (auto* each : lost) each->cut_power();
  wait_for(40s);
  bool has_quorum = must_call(survivor, {"GET", "/1.0/cluster/health"})["status"] != "no-quorum";
  require(forecast["database_quorum"] == has_quorum, "The quorum is against the forecast");
  std::string out = has_quorum ? "" : " no-quorum";
  for (const auto& one : forecast["instances"]) {
    compare_with_forecast(survivor, one);
    out += ' ' + one.value("outcome", "");
  }
  return out;
}

} // namespace troupe::sim
