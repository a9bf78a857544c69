#include "cli/base/fields.hpp"
#include "cli/http/event_stream.hpp"
#include "cli/list/list.hpp"
#include "cli/list/local_time.hpp"
#include "cli/list/text.hpp"
#include "cli/remote/chosen_server.hpp"
#include "cli/resources/entity_name.hpp"
#include "cli/server/runs.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

#include <iomanip>
#include <iostream>
#include <sstream>

namespace troupe {

using nlohmann::json;

namespace {

/// A field in nanoseconds, as "0.042ms" or "1.500s".
std::string duration_of(const json& object, const char* field) {
  auto milliseconds = object.value(field, 0.0) / 1e6;
  std::ostringstream out;
  out << std::fixed << std::setprecision(3);
  milliseconds < 1000 ? out << milliseconds << "ms" : out << milliseconds / 1000 << "s";
  return out.str();
}

constexpr column actor_columns[] = {
    field_column('a', "ACTOR", "id"),
    field_column('m', "MAILBOX", "mailbox"),
    field_column('h', "HANDLED", "handled"),
    {'b', "BUSY", [](const json& actor) { return duration_of(actor, "busy_ns"); }},
    field_column('r', "RESTARTS", "restarts"),
    field_column('w', "WAITING FOR", "waiting_for"),
};

/// Puts each actor's descendants right after it, and indents the IDs by depth. Parents must come before their children.
json indented_tree(const json& actors) {
  std::map<std::string, std::vector<size_t>> paths; // the positions of an actor's ancestors, and its own
  std::map<std::vector<size_t>, json> sorted;
  for (auto actor : actors) {
    auto id = text_of(actor, "id");
    auto path = paths[text_of(actor, "parent")];
    actor["id"] = std::string(2 * path.size(), ' ') + id;
    path.push_back(sorted.size());
    paths[id] = path;
    sorted[path] = std::move(actor);
  }
  auto out = json::array();
  for (auto& [path, actor] : sorted) out.push_back(std::move(actor));
  return out;
}

/// The local time of day, with the milliseconds: "15:04:05.123".
std::string time_of_day(const std::string& rfc3339) {
  auto local = local_time(rfc3339, time_detail::seconds);
  auto dot = rfc3339.find('.');
  auto fraction = dot == rfc3339.npos ? "" : rfc3339.substr(dot + 1, rfc3339.find_first_of("Z+-", dot) - dot - 1);
  return local.substr(local.find(' ') + 1, 8) + "." + (fraction + "000").substr(0, 3);
}

std::string trace_text(const json& message, bool with_body) {
  constexpr int actor_width = 24, message_width = 32, duration_width = 9;
  std::ostringstream out;
  if (auto dropped = message.value("dropped", uint64_t{0}))
    out << "-- messages dropped because this client was too slow: " << dropped << '\n';
  auto name = text_of(message, "message") + (text_of(message, "kind") == "reply" ? " (reply)" : "");
  out << time_of_day(text_of(message, "time")) << "  " << std::left << std::setw(actor_width)
      << text_of(message, "from") << " -> " << std::setw(actor_width) << text_of(message, "to") << "  "
      << std::setw(message_width) << name << std::right << "  wait " << std::setw(duration_width)
      << duration_of(message, "wait_ns") << "  handling " << std::setw(duration_width)
      << duration_of(message, "handling_ns");
  if (auto problem = text_of(message, "error"); !problem.empty()) out << "  error: " << problem;
  if (auto body = message.value("body", json{}); with_body && !body.is_null()) out << "\n    " << dump_json(body);
  return printable(out.str());
}

} // namespace

outcome<void> run_actors(const invocation& call) {
  auto on = TRY(chosen_server(call)).targeted(call);
  auto actors = TRY(on.at.get(on.url("/1.0/actors")));
  auto& format = call.text("--format");
  return print_ordered_list(call, actor_columns,
                            format == "table" || format == "compact" ? indented_tree(actors) : actors);
}

outcome<void> run_trace(const invocation& call) {
  auto [on, name] = TRY(find_remote(call, call.text("RESOURCE")));
  std::string query;
  if (!name.empty()) query = "resource=" + percent_encoded(TRY(find_entity(on.at, name, on.project)).of_operations());
  return read_messages(on.at.http(), on.targeted(call).url("/1.0/actors/trace", query), [&](const std::string& frame) {
    auto message = call.text("--format") == "text" ? try_parse_json(frame) : json{};
    std::cout << (message.is_object() ? trace_text(message, call.flag("--body")) : escaped(frame)) << std::endl;
    return static_cast<bool>(std::cout);
  });
}

} // namespace troupe
