#include "cli/base/interrupt.hpp"
#include "cli/instances/console.hpp"
#include "cli/instances/runs.hpp"
#include "cli/instances/targets.hpp"
#include "cli/instances/wait_for_state.hpp"
#include "cli/tasks/dry_run.hpp"
#include "messages/try.hpp"

#include <set>

namespace troupe {

using nlohmann::json;

namespace {

struct power_verb {
  const char *action, *doing, *done;
  std::initializer_list<std::string_view> from; // the statuses and summary codes that --all selects
};

/// A paused instance goes on, and one whose state was kept is woken up.
outcome<std::optional<step>> plan_start(const invocation& call, const interrupt& stop, const target& each) {
  auto now = TRY(each.on.at.until(stop).get(each.on.url(each.path())));
  bool paused = now.value("status", "") == "Frozen";
  json body{{"action", paused ? "unfreeze" : "start"}, {"timeout", -1}};
  if (!paused && now.value("stateful", false) && !call.flag("--stateless")) body["stateful"] = true;
  return step{"PUT", each.on.url(each.path() + "/state"), body};
}

outcome<void> wait_for_all(const invocation& call, const interrupt& stop, std::vector<target>& targets, long timeout) {
  if (call.text("--wait").empty()) return {};
  for (auto& each : targets) {
    if (each.problem) continue;
    auto there = wait_for_state(each.on, stop, each.name, call.text("--wait"), timeout);
    if (!there) each.problem = there.error();
  }
  return {};
}

outcome<void> change_power(const invocation& call, const power_verb& verb) {
  auto timeout = TRY(call.number("--timeout", -1));
  auto targets = TRY(find_targets(call, verb.from));
  if (call.flag("--console") && targets.size() != 1) return call.misuse("--console requires a single instance");
  interrupt stop;
  do_all(targets, stop, verb.doing, [&](const target& each) -> outcome<std::optional<step>> {
    if (std::string_view{verb.action} == "start") return plan_start(call, stop, each);
    json body{{"action", verb.action},
              {"timeout", timeout},
              {"force", call.flag("--force")},
              {"stateful", call.flag("--stateful")}};
    return step{"PUT", each.on.url(each.path() + "/state"), body};
  });
  TRY(wait_for_all(call, stop, targets, timeout));
  if (auto told = report(call, targets, verb.done); !told || !call.flag("--console")) return told;
  stop.let_go();
  return open_console(targets.front().on, targets.front().name, call.text("--console"));
}

std::string path_to_delete(const target& each) {
  auto slash = each.name.find('/');
  auto path = "/1.0/instances/" + percent_encoded(each.name.substr(0, slash));
  return slash == std::string::npos ? path : path + "/snapshots/" + percent_encoded(each.name.substr(slash + 1));
}

outcome<void> delete_with_plan(const invocation& call, const std::vector<target>& targets) {
  if (call.flag("--force")) return call.misuse("--force cannot be planned; stop the instance first");
  if (call.flag("--plan") && targets.size() > 1) return call.misuse("--plan requires a single instance");
  for (const auto& each : targets) {
    if (each.problem) return tl::unexpected{*each.problem};
    TRY(run_destructive(call, each.on, "Deleting " + each.name, "DELETE", path_to_delete(each), nullptr));
  }
  return {};
}

} // namespace

outcome<void> run_start(const invocation& call) {
  return change_power(call, {"start", "Starting", "started", {"Stopped", "Frozen"}});
}
outcome<void> run_stop(const invocation& call) {
  return change_power(call, {"stop", "Stopping", "stopped", {"Running", "Ready", "Frozen", "restarting"}});
}
outcome<void> run_restart(const invocation& call) {
  return change_power(call, {"restart", "Restarting", "restarted", {"Running", "Ready"}});
}
outcome<void> run_pause(const invocation& call) {
  return change_power(call, {"freeze", "Pausing", "paused", {"Running", "Ready"}});
}
outcome<void> run_resume(const invocation& call) {
  return change_power(call, {"unfreeze", "Resuming", "resumed", {"Frozen"}});
}

outcome<void> run_delete(const invocation& call) {
  auto targets = TRY(find_targets(call, {}));
  if (call.flag("--dry-run") || call.flag("--plan")) return delete_with_plan(call, targets);
  interrupt stop;
  auto is_snapshot = [](const target& each) { return each.name.find('/') != std::string::npos; };
  std::set<std::string> gone; // ephemeral ones go with their stop
  if (call.flag("--force"))
    do_all(targets, stop, "Stopping", [&](const target& each) -> outcome<std::optional<step>> {
      if (is_snapshot(each)) return std::nullopt;
      auto now = TRY(each.on.at.until(stop).get(each.on.url(each.path())));
      if (now.value("status", "") == "Stopped") return std::nullopt;
      if (!TRY(trash_query(call, each.on)).empty() && now.value("ephemeral", false))
        return fail(fault::invalid, "An ephemeral instance is deleted by its stop, and cannot go to the trash");
      if (now.value("ephemeral", false)) gone.insert(each.typed);
      return step{"PUT", each.on.url(each.path() + "/state"), {{"action", "stop"}, {"force", true}, {"timeout", -1}}};
    });
  do_all(targets, stop, "Deleting", [&](const target& each) -> outcome<std::optional<step>> {
    if (gone.contains(each.typed)) return std::nullopt;
    return step{"DELETE", each.on.url(path_to_delete(each), TRY(trash_query(call, each.on)))};
  });
  return report(call, targets, "deleted");
}

} // namespace troupe
