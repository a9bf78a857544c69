#include "cli/cloud/change.hpp"

#include "cli/base/confirm.hpp"
#include "cli/base/fields.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/list/text.hpp"
#include "cli/tasks/task.hpp"
#include "messages/config_key.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <iostream>

namespace troupe {

outcome<nlohmann::json> show_cloud_plan(const server& daemon, const nlohmann::json& request) {
  auto disks = request.value("disks", nlohmann::json::array());
  if (request.value("keep_disks", false) ||
      std::any_of(disks.begin(), disks.end(), [](auto& one) { return !text_of(one, "device_class").empty(); }))
    if (auto has = TRY(daemon.get("/1.0"))["api_extensions"];
        std::count(has.begin(), has.end(), "troupe_cloud_repair") == 0)
      return fail(fault::unsupported, "The server would ignore --keep-disks and --class; upgrade it first");
  auto plan = TRY(daemon.change("POST", "/1.0/cloud/plan", request));
  if (auto& problems = plan["problems"]; !problems.empty()) {
    for (auto& problem : problems) std::cerr << "Problem: " << printable(problem.get<std::string>()) << '\n';
    return fail(fault::invalid, "Nothing was changed, because of the problems above");
  }
  if (!plan["steps"].empty()) std::cout << "Plan:\n";
  for (size_t number = 0; auto& step : plan["steps"])
    std::cout << "  " << ++number << ". " << printable(step.get<std::string>()) << '\n';
  for (auto& note : plan["notes"]) std::cout << "Note: " << printable(note.get<std::string>()) << '\n';
  std::cout << std::flush;
  return plan;
}

outcome<void> change_cloud(const remote& on, const invocation& call, const nlohmann::json& request,
                           const std::string& question, const std::string& done) {
  auto plan = TRY(show_cloud_plan(on.at, request));
  if (call.flag("--dry-run")) return {};
  if (!question.empty()) TRY(confirm(call, question));
  interrupt stop;
  auto job = TRY(
      task::begin({on.at, "default", on.name}, stop, "Cloud", "POST", "/1.0/cloud", request, text_of(plan, "digest")));
  TRY(has_word("upgrade reboot", text_of(request, "action")) ? job.finish_across_restarts() : job.finish());
  std::cout << printable(done) << std::endl;
  if (!has_word("start exit-maintenance reboot recover", text_of(request, "action"))) return {};
  for (auto cloud = TRY(on.at.get("/1.0/cloud"));
       const auto& problem : cloud["problems"]) // these go on without a broken service
    std::cout << "Note: " << printable(problem.get<std::string>()) << '\n';
  return {};
}

} // namespace troupe
