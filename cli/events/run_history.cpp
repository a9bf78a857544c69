#include "cli/events/change_line.hpp"
#include "cli/events/event_line.hpp"
#include "cli/events/runs.hpp"
#include "cli/list/list.hpp"
#include "cli/list/local_time.hpp"
#include "cli/list/output.hpp"
#include "cli/remote/remote.hpp"
#include "cli/resources/entity_name.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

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
    out += (out.empty() ? "" : " ") + key + "=" + (value.is_string() ? value.get<std::string>() : dump_json(value));
  return out;
}

std::string requestor_cell(const json& event) { return event_part(event, "requestor").value("username", ""); }

/// Certificates ask under their fingerprint, which nobody reads to its end.
std::string short_requestor_cell(const json& event) {
  auto who = requestor_cell(event);
  constexpr size_t fingerprint = 64, shown = 12;
  return who.size() == fingerprint ? who.substr(0, shown) : who;
}

/// The number of the event in the server's log, with which its cursor ends.
std::string number_cell(const json& event) {
  auto cursor = event.value("cursor", "");
  return cursor.substr(cursor.find_last_not_of("0123456789") + 1);
}

std::string changes_cell(const json& event) {
  std::string out;
  for (auto& change : event.value("/metadata/changes"_json_pointer, json::array()))
    out += (out.empty() ? "" : "\n") + joined(change_lines(change), "\n");
  return out;
}

/// What happened, and below it to which resource and with which values.
std::string summary_cell(const json& event, bool with_resource) {
  auto out = event_headline(event);
  auto url = event.value("/metadata/source"_json_pointer, "");
  url = url.substr(0, url.find('?'));
  if (with_resource && !url.empty()) out += ' ' + url.substr(url.rfind('/') + 1);
  bool whole = out.find("-created") != out.npos || out.find("-deleted") != out.npos; // every value is a change
  auto details = whole ? std::string{} : changes_cell(event);
  if (details.empty()) details = context_cell(event);
  return details.empty() ? out : out + '\n' + details;
}

constexpr column history_columns[] = {
    {'n', "#", number_cell},
    {'t', "TIME", [](const json& event) { return local_time(event.value("timestamp", ""), time_detail::seconds); },
     true, [](const json& event) { return event.value("timestamp", "").substr(0, 23); }},
    {'e', "EVENT", [](const json& event) { return summary_cell(event, event.contains("of_many")); }, true,
     event_headline},
    {'c', "CONTEXT", context_cell, false},
    {'d', "CHANGES", changes_cell, false},
    {'r', "RESOURCE", [](const json& event) { return event.value("/metadata/source"_json_pointer, ""); }, false},
    field_column('i', "ID", "resource_id", false),
    {'b', "BY", short_requestor_cell, true, requestor_cell},
    {'p', "CURSOR", [](const json& event) { return event.value("cursor", ""); }, false},
};

} // namespace

outcome<void> run_history(const invocation& call) {
  auto there = TRY(find_remote(call, call.text("ENTITY")));
  auto& daemon = there.on.at;
  auto limit = "limit=" + percent_encoded(call.text("--limit"));
  bool of_many = there.name.empty();
  json events;
  if (of_many) {
    events = TRY(daemon.get(there.on.url("/1.0/events/history", "type=lifecycle&" + limit)));
  } else if (is_uuid(there.name)) {
    events = TRY(daemon.get("/1.0/events/history?id=" + there.name + '&' + limit));
  }
  if (!of_many && events.empty()) { // an instance can have a UUID as its name
    auto entity = TRY(find_entity(daemon, there.name, there.on.project));
    events = TRY(daemon.get("/1.0/events/history?entity=" + percent_encoded(entity.of_events()) + '&' + limit));
    if (events.empty()) TRY(check_entity(daemon, entity));
  }
  if (of_many && call.text("--format") == "table")
    for (auto& event : events) event["of_many"] = true;
  if (call.text("--format") != "json")
    return print_old_list(call, history_columns, events, of_many ? "nterdb" : "tecbp");
  for (auto& event : events) std::cout << dump_json(event) << '\n'; // one a line, as `monitor` has them
  return {};
}

} // namespace troupe
