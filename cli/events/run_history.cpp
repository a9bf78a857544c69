#include "cli/events/event_line.hpp"
#include "cli/events/runs.hpp"
#include "cli/list/list.hpp"
#include "cli/list/local_time.hpp"
#include "cli/list/output.hpp"
#include "cli/remote/remote.hpp"
#include "cli/resources/entity_name.hpp"
#include "messages/try.hpp"

#include <iostream>
#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

json event_part(const json& event, const char* part) {
  auto metadata = event.value("metadata", json::object());
  auto at = metadata.find(part);
  return at != metadata.end() && at->is_object() ? *at : json::object();
}

std::string context_cell(const json& event) {
  std::string out;
  auto context = event_part(event, "context");
  for (auto& [key, value] : context.items())
    out += (out.empty() ? "" : " ") + key + "=" + (value.is_string() ? value.get<std::string>() : value.dump());
  return out;
}

std::string requestor_cell(const json& event) { return event_part(event, "requestor").value("username", ""); }

/// Certificates ask under their fingerprint, which nobody reads to its end.
std::string short_requestor_cell(const json& event) {
  auto who = requestor_cell(event);
  constexpr size_t fingerprint = 64, shown = 12;
  return who.size() == fingerprint ? who.substr(0, shown) : who;
}

constexpr column history_columns[] = {
    {'t', "TIME", [](const json& event) { return local_time(event.value("timestamp", ""), time_detail::seconds); },
     true, [](const json& event) { return event.value("timestamp", "").substr(0, 23); }},
    {'e', "EVENT", event_headline},
    {'c', "CONTEXT", context_cell},
    {'b', "BY", short_requestor_cell, true, requestor_cell},
    {'p', "CURSOR", [](const json& event) { return event.value("cursor", ""); }, false},
};

} // namespace

outcome<void> run_history(const invocation& call) {
  auto there = TRY(find_remote(call, call.text("ENTITY")));
  auto& daemon = there.on.at;
  auto entity = TRY(find_entity(daemon, there.name, there.on.project));
  auto events = TRY(daemon.get("/1.0/events/history?entity=" + percent_encoded(entity.of_events()) +
                               "&limit=" + percent_encoded(call.text("--limit"))));
  if (events.empty()) TRY(check_entity(daemon, entity));
  if (call.text("--format") != "json") return print_old_list(call, history_columns, events, "tecbp");
  for (auto& event : events) std::cout << event.dump() << '\n'; // one a line, as `monitor` has them
  return {};
}

} // namespace troupe
