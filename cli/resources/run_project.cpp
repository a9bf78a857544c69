#include "cli/base/confirm.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/base/progress.hpp"
#include "cli/list/list.hpp"
#include "cli/remote/configuration.hpp"
#include "cli/resources/kinds.hpp"
#include "cli/resources/runs.hpp"
#include "cli/resources/verbs.hpp"
#include "cli/tasks/task.hpp"
#include "messages/try.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

outcome<void> delete_project(const resource& project, const invocation& call) {
  if (!call.flag("--force")) return delete_resource(project, call);
  TRY(read_resource(project));
  TRY(confirm(call,
              "Delete the " + project.title() + " with all its instances, volumes, images, networks and profiles?"));
  interrupt stop;
  return do_task(project.on, stop, "Deleting the " + project.title(), "DELETE", project.url("force=true"), nullptr)
      .map([](auto&&) {});
}

std::string amount_of(const json& row, const char* key) {
  auto value = row.value(key, int64_t{-1});
  bool bytes = row.value("name", "") == "memory" || row.value("name", "") == "disk";
  return value < 0 ? "UNLIMITED" : bytes ? human_size(static_cast<uint64_t>(value)) : std::to_string(value);
}

constexpr column resource_columns[] = {
    {'r', "RESOURCE", [](const json& row) { return upper(text_of(row, "name")); }},
    {'l', "LIMIT", [](const json& row) { return amount_of(row, "Limit"); }},
    {'u', "USAGE", [](const json& row) { return amount_of(row, "Usage"); }},
};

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

outcome<void> run_project_info(const invocation& call) {
  auto one = TRY(find_named(project_kind, call));
  one.path += "/state";
  auto state = TRY(read_resource(one));
  auto rows = json::array();
  auto resources = state.value("resources", json::object());
  for (auto& [name, row] : resources.items()) {
    rows.push_back(row);
    rows.back()["name"] = name;
  }
  return print_list(call, resource_columns, rows);
}

outcome<void> run_project_delete(const invocation& call) {
  return with_each<named<project_kind>, delete_project>(call);
}

} // namespace troupe
