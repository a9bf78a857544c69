#include "cli/apply/plan.hpp"

#include "cli/base/confirm.hpp"
#include "cli/base/fields.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/events/change_line.hpp"
#include "cli/list/output.hpp"
#include "cli/list/text.hpp"
#include "cli/tasks/task.hpp"
#include "messages/try.hpp"

#include <iostream>

namespace troupe {

using nlohmann::json;

namespace {

std::string name_with_project(const json& one, const std::string& usual_project) {
  auto project = text_of(one, "project");
  return text_of(one, "name") + (project.empty() || project == usual_project ? "" : " (project " + project + ')');
}

void print_planned_resource(const json& one, const std::string& usual_project) {
  auto action = text_of(one, "action"), type = text_of(one, "type");
  std::ranges::replace(type, '_', ' ');
  auto line = (action == "create"   ? "+ "
               : action == "delete" ? "- "
                                    : "~ ") +
              action + ' ' + type + ' ' + name_with_project(one, usual_project);
  if (one.value("loses_data", false)) line += ", with its data";
  std::cout << printable(line) << '\n';
  if (action == "delete") return;
  for (auto& change : one.value("changes", json::array()))
    std::cout << "    " << printable(change_line(change))
              << (change.value("drift", false) ? "  (drift: changed since the last apply)" : "") << '\n';
}

void print_urls(const json& plan, const char* field, const char* heading) {
  auto urls = plan.value(field, json::array());
  if (!urls.empty()) std::cout << heading << ":\n";
  for (auto& url : urls) std::cout << "    " << printable(url.get<std::string>()) << '\n';
}

void print_plan(const json& plan, const std::string& project) {
  const auto& resources = plan["resources"];
  for (auto& one : resources) print_planned_resource(one, project);
  if (resources.empty()) std::cout << "No changes\n";
  for (auto& one : plan.value("restarts", json::array()))
    std::cout << printable("Takes effect at the next start of " + name_with_project(one, project) + ": " +
                           listed(one, "keys", ", "))
              << '\n';
  print_urls(plan, "adopted",
             "Already there, and managed by this document from now on (a later --prune can delete them)");
  print_urls(plan, "unlisted", "No longer in the document, and kept without --prune");
  print_urls(plan, "released", "No longer in the document, and kept because they do not belong to it alone");
}

} // namespace

outcome<json> show_plan(const invocation& call, const change_request& request) {
  auto plan = TRY(request.on.at.change("POST", request.on.url(request.path, "plan=true"), request.body));
  if (!plan.value("possible", false))
    return fail(fault::invalid, plan.value("/restrictions/0/message"_json_pointer, ""));
  if (call.text("--format") == "json")
    std::cout << to_json_text(plan) << '\n';
  else if (!call.flag("--quiet"))
    print_plan(plan, request.on.project);
  return plan;
}

outcome<void> plan_and_run(const invocation& call, const change_request& request, const std::string& subject) {
  auto plan = TRY(show_plan(call, request));
  if (std::ranges::any_of(plan["resources"], [](auto& one) { return one.value("loses_data", false); })) {
    if (call.flag("--quiet") && !call.flag("--yes")) print_plan(plan, request.on.project); // the question is about it
    TRY(confirm(call, "Delete this data for good?"));
  }
  std::cout.flush();
  auto body = request.body;
  if (body.value("prune", false)) body["deletions_digest"] = text_of(plan, "deletions_digest");
  interrupt stop;
  TRY(do_task(request.on, stop, subject, "POST", request.on.url(request.path), body));
  auto count = plan["resources"].size();
  if (count > 0 && !call.flag("--quiet") && call.text("--format") != "json")
    std::cout << "Done: " << count << (count == 1 ? " change\n" : " changes\n");
  return {};
}

} // namespace troupe
