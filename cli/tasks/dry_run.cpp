#include "cli/tasks/dry_run.hpp"

#include "cli/base/fields.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/list/text.hpp"
#include "cli/tasks/task.hpp"
#include "messages/config_key.hpp"
#include "messages/try.hpp"

#include <iostream>

namespace troupe {

using nlohmann::json;

std::string consequence_line(const json& one, const std::string& usual_project) {
  auto type = text_of(one, "type"), name = text_of(one, "name"), project = text_of(one, "project");
  std::ranges::replace(type, '_', ' ');
  auto out = text_of(one, "action") + ' ' + type + ' ' + (name.empty() ? "(not shown to you)" : name);
  if (!project.empty() && project != usual_project) out += " (project " + project + ')';
  if (one.value("loses_data", false)) out += ", with its data";
  if (one.value("to_trash", false)) out += " (kept in the trash)";
  return printable(out);
}

outcome<std::string> trash_query(const invocation& call, const remote& on) {
  if (!call.flag("--trash") && !call.flag("--dry-run") && !call.flag("--plan")) return "";
  if (!has_word(listed(TRY(on.at.get(on.url("/1.0"))), "api_extensions", " "), "troupe_trash"))
    return fail(fault::unsupported, "The server does not support --trash, --dry-run or --plan; nothing was changed");
  return call.flag("--trash") ? "trash=true" : "";
}

outcome<void> print_dry_run(const remote& on, const std::string& method, const std::string& url, const json& body) {
  auto plan = TRY(on.at.change(method, url + (url.find('?') == std::string::npos ? '?' : '&') + "plan=true", body));
  if (!plan.value("possible", false))
    return fail(fault::invalid, plan.value("/restrictions/0/message"_json_pointer, ""));
  if (text_of(plan, "digest").empty())
    return fail(fault::unsupported, "Its cluster member cannot report the consequences until it is upgraded");
  for (const auto& one : plan["consequences"]) std::cout << consequence_line(one, on.project) << '\n';
  std::cout << "Plan digest: " << printable(text_of(plan, "digest")) << '\n';
  return {};
}

outcome<void> run_destructive(const invocation& call, const remote& on, const std::string& subject,
                              const std::string& method, const std::string& path, const json& body) {
  auto url = on.url(path, TRY(trash_query(call, on)));
  if (call.flag("--dry-run")) return print_dry_run(on, method, url, body);
  interrupt stop;
  return do_task(on, stop, subject, method, url, body, call.text("--plan")).map([](auto&&) {});
}

} // namespace troupe
