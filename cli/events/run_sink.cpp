#include "cli/base/fields.hpp"
#include "cli/events/runs.hpp"
#include "cli/http/server.hpp"
#include "cli/list/list.hpp"
#include "cli/list/output.hpp"
#include "cli/remote/chosen_server.hpp"
#include "messages/config_key.hpp"
#include "messages/event_catalog.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <iostream>
#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

constexpr const char* sinks = "/1.0/sinks";

std::string sink_path(const invocation& call) { return std::string{sinks} + "/" + percent_encoded(call.text("SINK")); }

// A secret on a command line is seen by every user of the host: hence the file.
outcome<std::string> value_of(const std::string& typed) {
  if (!typed.starts_with('@')) return typed;
  auto text = TRY(read_whole_file(typed.substr(1)));
  while (text.ends_with('\n') || text.ends_with('\r')) text.pop_back();
  return text.starts_with("\xEF\xBB\xBF") ? text.substr(3) : text;
}

outcome<json> typed_config(const invocation& call) {
  auto out = json::object();
  for (auto& word : call.words) {
    auto equals = word.find('=');
    if (equals == 0 || equals == word.npos) return fail(fault::invalid, "\"" + word + "\" is not KEY=VALUE");
    auto value = TRY(value_of(word.substr(equals + 1)));
    out[word.substr(0, equals)] = value;
  }
  return out;
}

// What the two commands that write have in common; what was not typed is left out.
outcome<json> body_of(const invocation& call) {
  auto config = TRY(typed_config(call));
  json body{{"config", config}};
  if (auto& typed = call.text("--filter"); !typed.empty()) body["filter"] = split_nonempty(typed, ',');
  if (auto& typed = call.text("--type"); !typed.empty()) body["types"] = split_nonempty(typed, ',');
  if (auto& typed = call.text("--description"); !typed.empty()) body["description"] = typed;
  for (const auto& one : unmatchable_subjects(words_of(call.text("--filter")))) std::cerr << "Warning: " << one << '\n';
  return body;
}

const json& state_of(const json& sink) {
  static const json none = json::object();
  auto at = sink.find("state");
  return at == sink.end() ? none : *at;
}

template <const char* Field>
std::string count_cell(const json& sink) {
  return std::to_string(state_of(sink).value(Field, uint64_t{0}));
}
constexpr char lag_field[] = "lag", delivered_field[] = "delivered", dead_letters_field[] = "dead_letters";

std::string filter_cell(const json& sink) {
  auto out = listed(sink, "filter", " ");
  bool is_for_people = has_word("mail chat", sink.value("type", "")) && listed(sink, "types", " ").empty();
  return !out.empty() ? out : is_for_people ? "(failures)" : ">";
}

std::string sink_state_cell(const json& sink) {
  auto& state = state_of(sink);
  return state.value("stopped", false) ? "STOPPED" : state.value("failing", false) ? "RETRYING" : "RUNNING";
}

std::string error_cell(const json& sink) { return state_of(sink).value("last_error", ""); }

std::string old_error_cell(const json& sink) {
  constexpr size_t bytes_max = 60;
  auto text = error_cell(sink);
  if (text.size() > bytes_max) text = text.substr(0, bytes_max - 3) + "...";
  return text;
}

constexpr column sink_columns[] = {
    {'n', "NAME", [](const json& one) { return one.value("name", ""); }},
    {'t', "TYPE", [](const json& one) { return one.value("type", ""); }},
    {'f', "FILTER", filter_cell},
    {'s', "STATE", sink_state_cell},
    {'l', "LAG", count_cell<lag_field>},
    {'d', "DELIVERED", count_cell<delivered_field>},
    {'D', "DEAD LETTERS", count_cell<dead_letters_field>},
    {'e', "LAST ERROR", error_cell, true, old_error_cell},
};

// Each member of a cluster delivers by itself. One that fails does not hold up the others.
outcome<void> on_each_member(const invocation& call, const std::string& path,
                             const std::function<outcome<void>(const std::string& url)>& work) {
  if (!TRY(get_there(call, "/1.0/cluster")).value("enabled", false)) return work(path);
  TRY(get_there(call, sink_path(call)));
  auto members = TRY(get_there(call, "/1.0/cluster/members?recursion=1"));
  std::string problems;
  for (const auto& member : members)
    if (auto done = work(path + "?target=" + percent_encoded(member.value("server_name", ""))); !done)
      problems += (problems.empty() ? "" : "; ") + member.value("server_name", "") + ": " + done.error().message;
  return problems.empty() ? outcome<void>{} : fail(fault::backend_failed, problems);
}

} // namespace

outcome<void> run_sink_list(const invocation& call) {
  auto all = TRY(get_there(call, std::string{sinks} + "?recursion=2"));
  return print_old_list(call, sink_columns, all);
}

outcome<void> run_sink_show(const invocation& call) {
  auto there = TRY(chosen_server(call));
  auto& daemon = there.at;
  auto sink = TRY(daemon.get(sink_path(call)));
  auto state = TRY(daemon.get(sink_path(call) + "/state"));
  sink["state"] = state;
  std::cout << to_yaml(sink);
  return {};
}

outcome<void> run_sink_create(const invocation& call) {
  auto body = TRY(body_of(call));
  body["name"] = call.text("SINK");
  body["type"] = call.text("TYPE");
  body["start"] = call.text("--start");
  return change_there(call, "POST", sinks, body);
}

outcome<void> run_sink_set(const invocation& call) {
  auto body = TRY(body_of(call));
  return change_there(call, "PATCH", sink_path(call), body);
}

outcome<void> run_sink_dead_letters(const invocation& call) {
  if (call.flag("--delete") && call.flag("--resend")) return fail(fault::invalid, "--delete excludes --resend");
  return on_each_member(call, sink_path(call) + "/dead-letters", [&](const std::string& path) -> outcome<void> {
    if (call.flag("--resend")) return change_there(call, "POST", path, json::object());
    if (call.flag("--delete")) return change_there(call, "DELETE", path, nullptr);
    auto letters = TRY(get_there(call, path));
    for (auto& letter : letters) std::cout << dump_json(letter) << '\n';
    return {};
  });
}

outcome<void> run_sink_test(const invocation& call) {
  auto test = [&](const std::string& path) { return change_there(call, "POST", path, json::object()); };
  TRY(on_each_member(call, sink_path(call) + "/test", test));
  std::cout << "The receiver has taken the test message\n";
  return {};
}

} // namespace troupe
