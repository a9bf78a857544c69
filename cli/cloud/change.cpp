#include "cli/cloud/change.hpp"

#include "cli/base/confirm.hpp"
#include "cli/base/fields.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/list/text.hpp"
#include "cli/tasks/task.hpp"
#include "messages/try.hpp"

#include <iostream>

namespace troupe {

outcome<nlohmann::json> show_cloud_plan(const server& daemon, const nlohmann::json& request) {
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
  TRY(request["action"] == "upgrade" ? job.finish_across_restarts() : job.finish());
  std::cout << printable(done) << std::endl;
  return {};
}

} // namespace troupe
