#include "cli/events/event_line.hpp"
#include "cli/events/runs.hpp"
#include "cli/http/event_stream.hpp"
#include "cli/http/server.hpp"
#include "cli/remote/chosen_server.hpp"
#include "messages/try.hpp"

#include <iostream>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

std::string target_of(const invocation& call, const std::string& project) {
  std::string target = "/1.0/events";
  auto add = [&](const char* name, const std::string& value) {
    if (value.empty()) return;
    target += target.find('?') == std::string::npos ? '?' : '&';
    target += std::string{name} + '=' + percent_encoded(value);
  };
  add("type", call.text("--type"));
  add("filter", call.text("--filter"));
  if (call.text("--filter").empty() && project != "default") add("project", project); // a filter names its own
  add("since", call.text("--since"));
  add("snapshot", call.flag("--snapshot") ? "1" : "");
  return target;
}

} // namespace

outcome<void> run_monitor(const invocation& call) {
  auto& format = call.text("--format");
  auto there = TRY(chosen_server(call));
  auto& daemon = there.at;
  return read_messages(daemon.http(), target_of(call, there.project),
                       [pretty = format == "pretty"](const std::string& event) {
                         auto parsed = pretty ? nlohmann::json::parse(event, nullptr, false) : nlohmann::json{};
                         // Each at once: somebody may wait at the other end of a pipe.
                         std::cout << (parsed.is_object() ? event_line(parsed) : event) << std::endl;
                         return static_cast<bool>(std::cout);
                       });
}

} // namespace troupe
