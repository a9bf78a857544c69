#include "cli/warnings/commands.hpp"

#include "cli/list/local_time.hpp"
#include "cli/resources/arguments.hpp"
#include "cli/resources/kinds.hpp"
#include "cli/resources/verbs.hpp"

namespace troupe {

using nlohmann::json;

namespace {

constexpr size_t short_id_letters = 8;

constexpr column warning_columns[] = {
    {'i', "ID",
     [](const json& one) {
       auto id = text_of(one, "uuid");
       return id.substr(id.size() - std::min(id.size(), short_id_letters));
     }},
    field_column('u', "UUID", "uuid", false),
    field_column('t', "TYPE", "type"),
    {'S', "STATUS", [](const json& one) { return upper(text_of(one, "status")); }},
    {'s', "SEVERITY", [](const json& one) { return upper(text_of(one, "severity")); }},
    {'c', "COUNT", [](const json& one) { return std::to_string(one.value("count", 0)); }, false},
    field_column('p', "PROJECT", "project", false),
    {'f', "FIRST SEEN", [](const json& one) { return local_time(text_of(one, "first_seen_at")); }, false},
    {'l', "LAST SEEN", [](const json& one) { return local_time(text_of(one, "last_seen_at")); }},
    field_column('m', "MESSAGE", "last_message", false),
    field_column('L', "LOCATION", "location", false),
};

outcome<json> all_warnings(const invocation& call, const remote& on) {
  auto& project = call.text("--project");
  return on.at.get("/1.0/warnings?recursion=1" + (project.empty() ? "" : "&project=" + percent_encoded(project)));
}

outcome<void> run_warning_list(const invocation& call) {
  auto shown = json::array();
  auto all = TRY(all_warnings(call, TRY(chosen_server(call))));
  for (auto& one : all)
    if (call.flag("--all") || text_of(one, "status") == "new") shown.push_back(one);
  return print_list(call, warning_columns, shown);
}

resource warning_resource(remote on, const std::string& id) {
  return {std::move(on), "/1.0/warnings/" + percent_encoded(id), "warning", id, {}};
}

outcome<resource> find_warning(const invocation& call) {
  auto there = TRY(find_remote(call, typed_resource(call, "ID")));
  std::vector<std::string> found;
  auto all = TRY(all_warnings(call, there.on));
  for (auto& one : all)
    if (auto id = text_of(one, "uuid"); !there.name.empty() && (id.starts_with(there.name) || id.ends_with(there.name)))
      found.push_back(id);
  if (found.empty()) return fail(fault::not_found, "There is no warning \"" + there.name + '"');
  if (found.size() > 1) return fail(fault::invalid, "Several warnings match: " + joined(found, ", "));
  return warning_resource(there.on, found.front());
}

outcome<void> acknowledge_warning(const resource& one, const invocation&) {
  return request_change(one, "PUT", {{"status", "acknowledged"}});
}

outcome<void> run_warning_delete(const invocation& call) {
  if (!call.flag("--all"))
    return call.words.empty() ? call.misuse("Specify an ID, or --all") : with_each<find_warning, delete_resource>(call);
  auto there = TRY(find_remote(call, call.words.empty() ? "" : call.words.front()));
  if (!there.name.empty() || call.words.size() > 1) return call.misuse("--all takes no ID");
  auto all = TRY(all_warnings(call, there.on));
  for (auto& one : all) TRY(request_change(warning_resource(there.on, text_of(one, "uuid")), "DELETE", nullptr));
  return {};
}

constexpr argument warning_id{"ID", argument::kind::required_positional, "UUID, or its prefix or suffix"};
constexpr argument warning_list_arguments[] = {
    arg::remote,
    {"-a,--all", argument::kind::flag, "include acknowledged and resolved warnings"},
    list_format,
    list_columns};
constexpr argument warning_arguments[] = {warning_id};
constexpr argument warnings_arguments[] = {arg::several(warning_id)};
constexpr argument warning_delete_arguments[] = {{"ID", argument::kind::words, warning_id.help},
                                                 {"-a,--all", argument::kind::flag, "delete all warnings"}};

constexpr command warning_table[] = {
    {"warning list", "List new warnings", warning_list_arguments, run_warning_list},
    {"warning show", "Show a warning", warning_arguments, with<find_warning, show_resource>},
    {"warning acknowledge", "Mark warnings as seen", warnings_arguments, with_each<find_warning, acknowledge_warning>},
    {"warning delete", "Delete warnings", warning_delete_arguments, run_warning_delete},
};

} // namespace

std::span<const command> warning_commands() noexcept { return warning_table; }

} // namespace troupe
