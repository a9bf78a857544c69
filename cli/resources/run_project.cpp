#include "cli/base/confirm.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/base/progress.hpp"
#include "cli/list/list.hpp"
#include "cli/remote/configuration.hpp"
#include "cli/resources/kinds.hpp"
#include "cli/resources/runs.hpp"
#include "cli/resources/verbs.hpp"
#include "cli/tasks/task.hpp"
#include "messages/config_key.hpp"
#include "messages/try.hpp"

#include <iomanip>
#include <nlohmann/json.hpp>
#include <sstream>

namespace troupe {

using nlohmann::json;

namespace {

outcome<json> read_state(resource project, const char* part) {
  project.path += "/state";
  auto state = TRY(read_resource(project));
  if (!state.contains(part)) return fail(fault::unsupported, "The server lacks the API extension troupe_tenants");
  return state[part];
}

outcome<void> delete_project(const resource& project, const invocation& call) {
  bool with_clients = call.flag("--tenant");
  if (!call.flag("--force") && !with_clients) return delete_resource(project, call);
  TRY(read_resource(project));
  if (with_clients) TRY(read_state(project, "shares")); // an older server would ignore the parameter
  TRY(confirm(call, "Delete the " + project.title() +
                        " with all its instances, volumes, images, networks and profiles" +
                        (with_clients ? ", and with its clients?" : "?")));
  interrupt stop;
  return do_task(project.on, stop, "Deleting the " + project.title(), "DELETE",
                 project.url(with_clients ? "force=true&tenant=true" : "force=true"), nullptr)
      .map([](auto&&) {});
}

std::string amount_of(const json& row, const char* key) {
  auto value = row.value(key, int64_t{-1});
  bool bytes = has_word("memory disk events records.size", row.value("name", ""));
  return value < 0 ? "UNLIMITED" : bytes ? human_size(static_cast<uint64_t>(value)) : std::to_string(value);
}

constexpr column resource_columns[] = {
    {'r', "RESOURCE", [](const json& row) { return upper(text_of(row, "name")); }},
    {'l', "LIMIT", [](const json& row) { return amount_of(row, "Limit"); }},
    {'u', "USAGE", [](const json& row) { return amount_of(row, "Usage"); }},
};

outcome<void> print_limits(const invocation& call, const char* part) {
  auto project = TRY(find_named(project_kind, call));
  auto limits = TRY(read_state(project, part)), rows = json::array();
  for (const auto& [name, row] : limits.items()) rows.emplace_back(row)["name"] = name;
  return print_list(call, resource_columns, rows);
}

std::string in_hours(const json& row, const char* key, double units_per_second) {
  std::ostringstream out;
  out << std::fixed << std::setprecision(3) << row.value(key, 0.0) / units_per_second / 3600;
  return out.str();
}

std::string bytes_at(const json& row, const char* key) { return human_size(row.value(key, uint64_t{0})); }

constexpr column total_columns[] = {
    field_column('t', "MONTH", "month"),
    {'c', "CPU HOURS", [](const json& row) { return in_hours(row, "cpu_milliseconds", 1000); }},
    {'m', "MEMORY GIB HOURS", [](const json& row) { return in_hours(row, "memory_mib_seconds", 1024); }},
    {'i', "RECEIVED", [](const json& row) { return bytes_at(row, "network_received"); }},
    {'o', "SENT", [](const json& row) { return bytes_at(row, "network_sent"); }},
    {'r', "DISK READ", [](const json& row) { return bytes_at(row, "disk_read"); }},
    {'w', "DISK WRITTEN", [](const json& row) { return bytes_at(row, "disk_written"); }},
};

outcome<std::vector<std::string>> instances_in_state(const remote& on, std::string_view states) {
  std::vector<std::string> out;
  for (const auto& one : TRY(on.at.get(on.url("/1.0/instances", "recursion=1"))))
    if (has_word(states, text_of(one, "status"))) out.push_back(text_of(one, "name"));
  return out;
}

// The key comes first, so that no client starts an instance meanwhile. A start can be under way already.
outcome<void> change_suspension(const invocation& call, bool suspends) {
  constexpr int rounds_max = 3;
  auto project = TRY(find_named(project_kind, call));
  TRY(project.on.at.change("PATCH", project.url(), {{"config", {{"security.suspended", suspends ? "true" : ""}}}}));
  auto on = project.on;
  on.project = project.name;
  interrupt stop;
  std::string problem;
  for (int round = 0;; ++round) {
    auto left = TRY(instances_in_state(on, suspends ? "Running Ready Starting Error" : "Frozen Error"));
    if (left.empty()) return {};
    if (round == rounds_max)
      return fail(fault::wrong_state,
                  std::string{suspends ? "The project is suspended, but these instances may still run: "
                                       : "The suspension has ended, but these instances may still be frozen: "} +
                      joined(left, ", ") + problem + ". Repeat the command");
    auto done = do_task(on, stop, suspends ? "Freezing the instances" : "Unfreezing the instances", "PUT",
                        on.url("/1.0/instances"), {{"state", {{"action", suspends ? "freeze" : "unfreeze"}}}});
    problem = done ? "" : ". " + done.error().message;
  }
}

} // namespace

outcome<void> run_project_list(const invocation& call) {
  auto found = TRY(find_remote(call, call.text("REMOTE")));
  auto all = TRY(read_collection(call, project_kind.collection));
  if (auto& format = call.text("--format"); format == "table" || format == "compact")
    for (auto& one : all)
      if (one["name"] == found.on.project) one["name"] = found.on.project + " (current)";
  return print_list(call, project_kind.columns, all);
}

outcome<void> run_project_switch(const invocation& call) {
  auto one = TRY(find_named(project_kind, call));
  TRY(read_resource(one));
  return client_configuration::update([&](client_configuration& known) -> outcome<void> {
    auto entry = TRY(known.find(one.on.name));
    entry.project = one.name;
    known.put(entry);
    return {};
  });
}

outcome<void> run_project_info(const invocation& call) { return print_limits(call, "resources"); }
outcome<void> run_project_shares(const invocation& call) { return print_limits(call, "shares"); }
outcome<void> run_project_suspend(const invocation& call) { return change_suspension(call, true); }
outcome<void> run_project_resume(const invocation& call) { return change_suspension(call, false); }

outcome<void> run_project_usage(const invocation& call) {
  auto project = TRY(find_named(project_kind, call));
  return print_list(call, total_columns, TRY(read_state(project, "totals")));
}

outcome<void> run_project_delete(const invocation& call) {
  return with_each<named<project_kind>, delete_project>(call);
}

} // namespace troupe
