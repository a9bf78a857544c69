#include "cli/apply/commands.hpp"
#include "cli/apply/plan.hpp"
#include "cli/base/fields.hpp"
#include "cli/events/change_line.hpp"
#include "cli/list/list.hpp"
#include "cli/list/local_time.hpp"
#include "cli/list/output.hpp"
#include "cli/list/text.hpp"
#include "cli/remote/chosen_server.hpp"
#include "messages/config_key.hpp"
#include "messages/try.hpp"

#include <iostream>

namespace troupe {

using nlohmann::json;

namespace {

constexpr column document_columns[] = {
    field_column('n', "NAME", "name"),
    field_column('o', "OWNER", "owner"),
    {'r', "RESOURCES", [](const json& one) { return std::to_string(one["resources"].size()); }},
    {'a', "APPLIED", [](const json& one) { return local_time(text_of(one, "applied_at")); }},
    field_column('b', "BY", "applied_by"),
};

outcome<change_request> document_request(const invocation& call, const char* below, const json& body) {
  auto there = TRY(find_remote(call, call.text("DOCUMENT")));
  if (there.name.empty()) return call.misuse("Specify the name of a document");
  return change_request{there.on, "/1.0/documents/" + percent_encoded(there.name) + below, body};
}

void print_document_status(const json& document) {
  std::cout << "Owner: " << printable(text_of(document, "owner")) << "\nApplied: "
            << printable(local_time(text_of(document, "applied_at")) + " by " + text_of(document, "applied_by"))
            << '\n';
  for (const auto& one : document["resources"]) {
    std::cout << printable(text_of(one, "url") + ": " + text_of(one, "status")) << '\n';
    for (const auto& change : one.value("drift", json::array()))
      for (const auto& line : change_lines(change)) std::cout << "    " << printable(line) << '\n';
  }
}

} // namespace

outcome<void> run_document_list(const invocation& call) {
  auto on = TRY(chosen_server(call));
  return print_list(call, document_columns, TRY(on.at.get(on.url("/1.0/documents", "recursion=1"))));
}

outcome<void> run_document_show(const invocation& call) {
  auto request = TRY(document_request(call, "", nullptr));
  auto document = TRY(request.on.at.get(request.on.url(request.path)));
  if (call.text("--format") == "json")
    std::cout << to_json_text(document) << '\n';
  else
    print_document_status(document);
  auto has_drift = [](const json& one) {
    return one.contains("drift") || has_word("renamed deleted", text_of(one, "status"));
  };
  if (call.flag("--exit-code") && std::ranges::any_of(document["resources"], has_drift))
    call.exit_code = exit_differences;
  return {};
}

outcome<void> run_document_release(const invocation& call) {
  auto request = TRY(document_request(call, "/release", {{"resources", call.words}}));
  return request.on.at.change("POST", request.on.url(request.path), request.body).map([](auto&&) {});
}

outcome<void> run_document_revert(const invocation& call) {
  auto request = TRY(document_request(call, "/revert", {{"force", call.flag("--force")}}));
  if (call.flag("--dry-run")) return show_plan(call, request).map([](auto&&) {});
  return plan_and_run(call, request, "Reverting");
}

} // namespace troupe
