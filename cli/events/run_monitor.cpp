#include "cli/base/fields.hpp"
#include "cli/events/event_line.hpp"
#include "cli/events/runs.hpp"
#include "cli/http/event_stream.hpp"
#include "cli/http/server.hpp"
#include "cli/remote/chosen_server.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <iostream>
#include <nlohmann/json.hpp>
#include <poll.h>
#include <unistd.h>

namespace troupe {
namespace {

constexpr int round_pause_ms = 1000; // after all members have failed in turn

/// `cursor`: the last that was printed; empty: none.
std::string target_of(const invocation& call, const std::string& project, const std::string& cursor) {
  std::string target = "/1.0/events";
  auto add = [&](const char* name, const std::string& value) {
    if (value.empty()) return;
    target += target.find('?') == std::string::npos ? '?' : '&';
    target += std::string{name} + '=' + percent_encoded(value);
  };
  add("type", call.text("--type"));
  add("filter", call.text("--filter"));
  if (call.text("--filter").empty() && project != "default") add("project", project); // a filter names its own
  add("since", cursor.empty() ? call.text("--since") : cursor);
  add("snapshot", cursor.empty() && call.flag("--snapshot") ? "1" : "");
  add("watch", call.flag("--watch") ? "1" : "");
  if (call.flag("--filter") || call.flag("--since") || call.flag("--snapshot") || call.flag("--failover"))
    add("cursors", "portable");
  return target;
}

outcome<std::vector<remote>> monitored_servers(const invocation& call) {
  std::vector<remote> out{TRY(chosen_server(call))};
  for (auto& word : words_of(call.text("--failover")))
    if (auto name = trimmed(word, ":"); !name.empty())
      out.push_back(TRY(find_remote(call, std::string{name} + ':')).on);
  return out;
}

// Without events to print, only this shows that the reader of a pipe has gone.
bool output_closes_within(int milliseconds) {
  pollfd output{STDOUT_FILENO, 0, 0};
  return poll(&output, 1, milliseconds) > 0;
}

} // namespace

outcome<void> run_monitor(const invocation& call) {
  auto servers = TRY(monitored_servers(call));
  bool is_pretty = call.text("--format") == "pretty", was_served = false;
  std::string cursor;
  size_t failures = 0; // since the last frame
  auto print = [&](const std::string& frame) {
    auto parsed = is_pretty || servers.size() > 1 || frame.find("\"warnings\":") != std::string::npos
                      ? try_parse_json(frame)
                      : nlohmann::json{};
    if (parsed.contains("warnings")) std::cerr << "Warning: " << listed(parsed, "warnings", "\nWarning: ") << '\n';
    if (parsed.is_object() && parsed.contains("cursor")) cursor = text_of(parsed, "cursor");
    was_served = true;
    failures = 0;
    // Flushed, because a program may wait at the other end of a pipe.
    std::cout << (is_pretty && parsed.is_object() ? event_line(parsed) : frame) << std::endl;
    return static_cast<bool>(std::cout);
  };
  for (size_t at = 0;; at = (at + 1) % servers.size()) {
    auto ended = read_messages(servers[at].at.http(), target_of(call, servers.front().project, cursor), print);
    if (ended || servers.size() == 1) return ended;
    bool has_tried_all = ++failures % servers.size() == 0;
    auto code = ended.error().code;
    if (code == fault::invalid || code == fault::forbidden || (has_tried_all && !was_served)) return ended;
    if (failures <= servers.size())
      std::cerr << "Warning: " << servers[at].at.http().where().text() << ": " << ended.error().message << '\n';
    if (has_tried_all && output_closes_within(round_pause_ms)) return ended;
  }
}

} // namespace troupe
