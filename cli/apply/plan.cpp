#include "cli/apply/plan.hpp"

#include "cli/base/confirm.hpp"
#include "cli/base/fields.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/events/change_line.hpp"
#include "cli/list/output.hpp"
#include "cli/list/text.hpp"
#include "cli/tasks/dry_run.hpp"
#include "cli/tasks/task.hpp"
#include "messages/config_key.hpp"
#include "messages/try.hpp"

#include <iostream>

namespace troupe {

using nlohmann::json;

namespace {

std::string name_with_project(const json& one, const std::string& usual_project) {
  auto project = text_of(one, "project");
  return text_of(one, "name") + (project.empty() || project == usual_project ? "" : " (project " + project + ')');
}

std::string path_of_resource(const json& one) {
  auto url = text_of(one, "url");
  return url.substr(0, url.find('?'));
}

// Returns the lines of what else is stopped or deleted, and notes in `one` whether it goes to the trash.
std::vector<std::string> going_along(json& one, const json& plan, const std::string& usual_project) {
  std::vector<std::string> out;
  auto path = path_of_resource(one);
  if (!plan.contains("consequences")) return out; // an older server
  for (const auto& effect : plan["consequences"]) {
    bool is_image = one["type"] == "project" && effect["type"] == "image" && effect["project"] == one["name"];
    bool is_part = effect["project"] == one["project"] && (path_of_resource(effect) + '/').starts_with(path + '/');
    if (is_part && effect["type"] == one["type"] && effect["action"] == one["action"])
      one["to_trash"] = effect["to_trash"];
    else if (is_image || (is_part && (effect["loses_data"] == true || effect["action"] == "stop")))
      if (auto line = consequence_line(effect, usual_project); std::ranges::count(out, line) == 0) out.push_back(line);
  }
  return out;
}

void print_planned_resource(json one, const json& plan, const std::string& usual_project) {
  auto action = text_of(one, "action");
  auto along = action == "delete" ? going_along(one, plan, usual_project) : std::vector<std::string>{};
  const auto* mark = action == "delete" ? "- " : "~ ";
  std::cout << (has_word("create restore", action) ? "+ " : mark) << consequence_line(one, usual_project) << '\n';
  for (const auto& line : along) std::cout << "    " << line << '\n';
  if (action == "delete") return;
  for (auto& change : one.value("changes", json::array())) {
    auto lines = change_lines(change);
    if (change.value("drift", false)) lines.front() += "  (drift: changed since the last apply)";
    for (const auto& line : lines) std::cout << "    " << printable(line) << '\n';
  }
}

bool any_loss(const json& plan, bool counts_trash) {
  return std::ranges::any_of(plan[plan.contains("consequences") ? "consequences" : "resources"], [&](const json& one) {
    return one.value("loses_data", false) && (counts_trash || !one.value("to_trash", false));
  });
}

void print_urls(const json& plan, const char* field, const char* heading) {
  auto urls = plan.value(field, json::array());
  if (!urls.empty()) std::cout << heading << ":\n";
  for (auto& url : urls) std::cout << "    " << printable(url.get<std::string>()) << '\n';
}

void print_plan(const json& plan, const std::string& project) {
  const auto& resources = plan["resources"];
  for (auto& one : resources) print_planned_resource(one, plan, project);
  if (resources.empty()) std::cout << "No changes\n";
  for (auto& one : plan.value("restarts", json::array()))
    std::cout << printable("Takes effect at the next start of " + name_with_project(one, project) + ": " +
                           listed(one, "keys", ", "))
              << '\n';
  for (auto& one : plan.value("differences", json::array()))
    std::cout << printable("Different, and applied only at creation: " + text_of(one, "field") + " of " +
                           text_of(one, "url") + " is " + text_of(one, "actual") + ", not " + text_of(one, "declared"))
              << '\n';
  for (auto& note : plan.value("notes", json::array()))
    std::cout << "Note: " << printable(note.get<std::string>()) << '\n';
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
  if (request.check) TRY(request.check(plan));
  if (call.text("--format") == "json")
    std::cout << to_json_text(plan) << '\n';
  else if (!call.flag("--quiet"))
    print_plan(plan, request.on.project);
  return plan;
}

outcome<void> plan_and_run(const invocation& call, const change_request& request, const std::string& subject) {
  auto plan = TRY(show_plan(call, request));
  auto digest = text_of(plan, "digest");
  if (call.flag("--plan") && lower(call.text("--plan")) != digest)
    return fail(fault::precondition, "This plan does not have the digest of --plan, so nothing was changed");
  if (any_loss(plan, true)) {
    if (call.flag("--quiet") && !call.flag("--yes")) print_plan(plan, request.on.project); // the question is about it
    TRY(confirm(call, any_loss(plan, false) ? "Delete this data for good?" : "Move this data to the trash?"));
  }
  if (request.prepare) TRY(request.prepare());
  std::cout.flush();
  auto body = request.body;
  if (body.value("prune", false)) body["deletions_digest"] = text_of(plan, "deletions_digest");
  interrupt stop;
  // Two applies of one document at the same time both succeed, unless something was confirmed.
  bool is_bound = call.flag("--plan") || any_loss(plan, true) || !body.contains("document");
  TRY(do_task(request.on, stop, subject, "POST", request.on.url(request.path), body, is_bound ? digest : ""));
  auto count = plan["resources"].size();
  if (count > 0 && !call.flag("--quiet") && call.text("--format") != "json")
    std::cout << "Done: " << count << (count == 1 ? " change\n" : " changes\n");
  return {};
}

} // namespace troupe
