#include "cli/trash/commands.hpp"

#include "cli/base/confirm.hpp"
#include "cli/base/fields.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/instances/wishes.hpp"
#include "cli/list/list.hpp"
#include "cli/list/local_time.hpp"
#include "cli/list/text.hpp"
#include "cli/remote/chosen_server.hpp"
#include "cli/resources/arguments.hpp"
#include "cli/tasks/dry_run.hpp"
#include "cli/tasks/task.hpp"
#include "messages/try.hpp"
#include "runtime/base/size.hpp"

#include <iostream>

namespace troupe {

using nlohmann::json;

namespace {

std::string short_entry_id(const json& entry) {
  constexpr size_t letters = 8;
  auto id = text_of(entry, "id");
  return id.substr(id.size() - std::min(id.size(), letters));
}

std::string entry_noun(const json& entry) { return entry["type"] == "instance" ? "instance" : "volume"; }

std::string entry_title(const json& entry) {
  return printable(short_entry_id(entry) + " (" + entry_noun(entry) + ' ' + text_of(entry, "project") + '/' +
                   text_of(entry, "name") + ", " + text_of(entry, "reason") + ' ' +
                   local_time(text_of(entry, "created_at"), time_detail::seconds) + ')');
}

constexpr column trash_columns[] = {
    field_column('n', "NAME", "name"),
    {'i', "ID", short_entry_id},
    {'t', "TYPE", entry_noun},
    field_column('p', "PROJECT", "project"),
    field_column('r', "REASON", "reason"),
    {'s', "SIZE", [](const json& one) { return one["size"] < 0 ? "" : size_text(one["size"].get<uint64_t>()); }},
    {'S', "SNAPSHOTS", [](const json& one) { return std::to_string(one["snapshots"].size()); }},
    {'c', "SINCE", [](const json& one) { return local_time(text_of(one, "created_at")); }},
    {'e', "EXPIRES", [](const json& one) { return local_time(text_of(one, "expires_at")); }},
    field_column('b', "BY", "requestor", false),
    field_column('P', "POOL", "pool", false),
    field_column('L', "LOCATION", "location", false),
    field_column('u', "UUID", "id", false),
};

outcome<json> trash_entries(const invocation& call, const remote& on) {
  return on.at.get(call.flag("--all-projects") ? "/1.0/trash?recursion=1&all-projects=true"
                                               : on.url("/1.0/trash", "recursion=1"));
}

outcome<json> typed_entry(const json& all, const std::string& typed) {
  std::vector<std::string> titles;
  json found;
  for (const auto& one : all) {
    if (one["name"] != typed && one["id"] != typed && short_entry_id(one) != typed) continue;
    found = one;
    titles.push_back(entry_title(one));
  }
  if (titles.empty())
    return fail(fault::not_found, '"' + typed + "\" is not in the trash; see `troupe trash list --all-projects`");
  if (titles.size() > 1) return fail(fault::invalid, "Several entries match, so use an ID: " + joined(titles, ", "));
  return found;
}

outcome<void> run_trash_list(const invocation& call) {
  return print_ordered_list(call, trash_columns, TRY(trash_entries(call, TRY(chosen_server(call)))));
}

outcome<void> run_trash_restore(const invocation& call) {
  auto there = TRY(find_remote(call, call.text("ENTRY")));
  auto entry = TRY(typed_entry(TRY(trash_entries(call, there.on)), there.name));
  json body{{"name", call.text("NEW-NAME")},
            {"project", call.text("--target-project")},
            {"devices", TRY(typed_devices(call))}};
  if (!call.all("--profile").empty() || call.flag("--no-profiles")) body["profiles"] = call.all("--profile");
  auto url = there.on.url("/1.0/trash/" + text_of(entry, "id") + "/restore");
  if (call.flag("--dry-run")) return print_dry_run(there.on, "POST", url, body);
  interrupt stop;
  auto done =
      TRY(do_task(there.on, stop, "Restoring " + text_of(entry, "name"), "POST", url, body, call.text("--plan")));
  if (auto disks = listed(done["metadata"], "read_only_disks", ", "); !disks.empty())
    std::cout
        << "These disks of the copy are read-only, because they lead to another instance's volumes or host paths: "
        << printable(disks) << '\n';
  return {};
}

// Deletes by ID, so what arrives during the question stays.
outcome<void> run_trash_empty(const invocation& call) {
  auto names = call.words;
  auto there = TRY(find_remote(call, names.empty() ? "" : names.front()));
  bool takes_all = names.empty() || (names.size() == 1 && names.front().ends_with(':'));
  auto all = TRY(trash_entries(call, there.on));
  auto chosen = takes_all ? all : json::array();
  for (size_t i = 0; !takes_all && i < names.size(); ++i)
    chosen.push_back(TRY(typed_entry(all, i == 0 ? there.name : names[i])));
  if (chosen.empty()) return {};
  if (!call.flag("--yes"))
    for (const auto& one : chosen) std::cout << entry_title(one) << '\n';
  TRY(confirm(call, "Delete this data for good?"));
  std::vector<std::string> problems;
  for (const auto& one : chosen)
    if (auto done = there.on.at.change("DELETE", there.on.url("/1.0/trash/" + text_of(one, "id")), nullptr); !done)
      problems.push_back(entry_title(one) + ": " + done.error().message);
  return problems.empty() ? outcome<void>{} : fail(fault::backend_failed, joined(problems, "; "));
}

constexpr argument whole_trash{"--all-projects", argument::kind::flag,
                               "the entries of all projects, also of deleted ones"};
constexpr argument trash_list_arguments[] = {arg::remote, whole_trash, list_format, list_columns};
constexpr argument trash_restore_arguments[] = {
    {"ENTRY", argument::kind::required_positional, "name or ID from `troupe trash list`"},
    {"NEW-NAME", argument::kind::positional, "restore it under this name"},
    whole_trash,
    {"--target-project", argument::kind::text, "restore it into this project"},
    {"-p,--profile", argument::kind::texts, "profile to use instead of the former ones"},
    {"--no-profiles", argument::kind::flag, "use no profiles"},
    {"-d,--device", argument::kind::texts, "DEVICE,KEY=VALUE: replace a device; DEVICE,type=none disables it"},
    dry_run_option,
    plan_option};
constexpr argument trash_empty_arguments[] = {{"ENTRY", argument::kind::words, "names or IDs (default: all entries)"},
                                              whole_trash,
                                              {"-y,--yes", argument::kind::flag, "do not ask"}};

constexpr command trash_table[] = {
    {"trash list", "List the instances and volumes that can be restored", trash_list_arguments, run_trash_list},
    {"trash restore", "Restore an instance or volume from the trash", trash_restore_arguments, run_trash_restore,
     "    troupe trash restore db\n    troupe trash restore 3fa9c2d1 db-old\n"},
    {"trash empty", "Delete entries of the trash for good", trash_empty_arguments, run_trash_empty},
};

} // namespace

std::span<const command> trash_commands() noexcept { return trash_table; }

} // namespace troupe
