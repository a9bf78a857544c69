#include "cli/base/interrupt.hpp"
#include "cli/base/progress.hpp"
#include "cli/instances/wishes.hpp"
#include "cli/jobs/commands.hpp"
#include "cli/jobs/download.hpp"
#include "cli/jobs/job_items.hpp"
#include "cli/jobs/stored_backups.hpp"
#include "cli/list/local_time.hpp"
#include "cli/list/text.hpp"
#include "cli/resources/kinds.hpp"
#include "cli/tasks/task.hpp"
#include "messages/json_read.hpp"
#include "messages/percent.hpp"

#include <iostream>
#include <set>

namespace troupe {

using nlohmann::json;

namespace {

std::string stored_size(const json& one) {
  auto bytes = one.value("size", uint64_t{0});
  return bytes == 0 ? "" : human_size(bytes);
}

constexpr column stored_file_columns[] = {
    field_column('n', "NAME", "name"),
    field_column('t', "TYPE", "type"),
    {'s', "SIZE", stored_size},
    {'m', "MODIFIED", [](const json& one) { return local_time(text_of(one, "modified_at")); }},
};

constexpr column stored_backup_columns[] = {
    {'i', "ID", [](const json& one) { return text_of(one, "id").substr(0, 8); }},
    {'T', "TIME", [](const json& one) { return local_time(text_of(one, "created_at"), time_detail::seconds); }},
    field_column('e', "PROJECT", "project"),
    {'n', "NAME", subject_of_backup},
    field_column('t', "TYPE", "type"),
    field_column('h', "HOST", "host"),
    field_column('j', "JOB", "job", false),
    {'s', "SIZE", stored_size, false},
    {'p', "PINNED", [](const json& one) { return std::string{one.value("pinned", false) ? "YES" : ""}; }, false},
    {'S', "SERVER", [](const json& one) { return text_of(one, "server").substr(0, 8); }, false},
    field_column('r', "RESOURCE ID", "resource_id", false),
};

struct typed_backup_list : stored_backups {
  std::string project = on.project.empty() ? "default" : on.project;
  std::string present_id = {}, location = {}; // of what has the typed name now
};

outcome<void> find_present(typed_backup_list& list, const std::string& what) {
  auto slash = what.find('/');
  auto collection = slash == std::string::npos
                        ? "/1.0/instances/"
                        : "/1.0/storage-pools/" + percent_encoded(what.substr(0, slash)) + "/volumes/custom/";
  auto reply = TRY(list.on.at.http().send(
      {.target = collection + percent_encoded(what.substr(slash + 1)) + "?project=" + percent_encoded(list.project)}));
  if (auto id = reply.headers.find("x-troupe-id"); id != reply.headers.end()) list.present_id = id->second;
  if (!list.present_id.empty())
    list.location = TRY(parse_json_text(reply.body)).value("/metadata/location"_json_pointer, "");
  return {};
}

/// Those of WHAT in the project, also from before it had that name; or all if it is not given.
outcome<typed_backup_list> typed_backups(const invocation& call) {
  auto job = TRY(find_remote(call, call.text("JOB")));
  if (job.name.empty()) return call.misuse("The name of the job is missing");
  auto listed = TRY(stored_backups::list(call, job.on.targeted(call), job.name));
  typed_backup_list out{std::move(listed)};
  const auto& what = call.text("WHAT");
  if (what.empty()) return out;
  if (what != "@config") TRY(find_present(out, what));
  std::set ids{out.present_id};
  auto& all = out.all.get_ref<json::array_t&>();
  std::ranges::reverse(all);
  std::erase_if(all, [&](const json& one) {
    auto id = text_of(one, "resource_id");
    bool has_name = subject_of_backup(one) == what && (what == "@config" || text_of(one, "project") == out.project);
    if (has_name) ids.insert(id);
    return !has_name && (id.empty() || !ids.contains(id));
  });
  std::ranges::reverse(all);
  return out;
}

/// The one that --id or --at chooses, or else the latest, is the last of the list.
outcome<typed_backup_list> chosen_backups(const invocation& call) {
  if (call.flag("--id") && call.flag("--at")) return call.misuse("Specify either --id or --at");
  auto out = TRY(typed_backups(call));
  if (!call.flag("--id")) TRY(out.check_readable());
  TRY(out.keep_until(call));
  std::erase_if(out.all.get_ref<json::array_t&>(),
                [&](const json& one) { return !text_of(one, "id").starts_with(call.text("--id")); });
  if (out.all.empty())
    return fail(fault::not_found,
                "There is no such backup of " + call.text("WHAT") + "; see troupe backup list " + call.text("JOB"));
  if (call.flag("--id") && out.all.size() > 1) return fail(fault::invalid, "Several backups have an ID that starts so");
  if (!out.present_id.empty())
    out.prefer([&](const json& one) { return text_of(one, "resource_id") == out.present_id; });
  out.prefer([](const json& one) { return one.value("own", false); });
  TRY(out.check_one_host());
  if (auto id = text_of(out.all.back(), "resource_id"); !out.present_id.empty() && !id.empty() && id != out.present_id)
    std::cerr << "Warning: The backup is not of the present " << call.text("WHAT")
              << ", but of another with that name\n";
  return out;
}

outcome<json> restore_body(const invocation& call, const typed_backup_list& chosen) {
  json out = json::object();
  for (auto [option, field] : {std::pair{"--dry-run", "dry_run"},
                               {"--in-place", "in_place"},
                               {"--no-trash", "no_trash"},
                               {"--with-volumes", "with_volumes"},
                               {"--expanded", "expanded"}})
    if (call.flag(option)) out[field] = true;
  if (!call.all("--profile").empty() || call.flag("--no-profiles")) out["profiles"] = call.all("--profile");
  if (!call.all("--config").empty()) out["config"] = TRY(read_pairs(call, "--config"));
  if (!call.all("--device").empty()) out["devices"] = TRY(typed_devices(call));
  if (!out.empty()) TRY(check_knows_job_options(chosen.on));
  out.update(
      {{"name", call.text("NEW-NAME")}, {"pool", call.text("--storage")}, {"project", call.text("--target-project")}});
  const auto& what = call.text("WHAT");
  if (call.flag("--in-place") || what == "@config") return out;
  auto slash = what.find('/'); // the backup may be from before a rename or move
  if (!call.flag("NEW-NAME") && subject_of_backup(chosen.all.back()) != what) out["name"] = what.substr(slash + 1);
  if (!call.flag("--storage") && slash != std::string::npos) out["pool"] = what.substr(0, slash);
  if (!call.flag("--target-project")) out["project"] = chosen.project;
  out["keep_identity"] = !call.flag("NEW-NAME") && !call.flag("--target-project");
  return out;
}

outcome<void> change_backups(const invocation& call, const std::string& verb, const json& put) {
  auto job = TRY(find_remote(call, call.text("JOB")));
  stored_backups backups{job.on.targeted(call), "/1.0/backup-jobs/" + percent_encoded(job.name) + "/backups"};
  interrupt stop;
  for (const auto& id : call.words) {
    auto done =
        TRY(do_task(backups.on, stop, verb + id, put.is_null() ? "DELETE" : "PUT", backups.url({{"id", id}}), put));
    if (!put.is_null())
      std::cout << "The backup " << id << " now has the ID "
                << printable(text_of(done["metadata"], "backup").substr(0, 8)) << '\n';
  }
  return {};
}

} // namespace

outcome<void> run_backup_list(const invocation& call) {
  auto backups = TRY(typed_backups(call));
  if (auto readable = backups.check_readable(); !readable)
    std::cerr << "Warning: " << printable(readable.error().message) << '\n';
  return print_ordered_list(call, stored_backup_columns, backups.all);
}

outcome<void> run_backup_restore(const invocation& call) {
  auto chosen = TRY(chosen_backups(call));
  auto& backup = chosen.all.back();
  if (auto id = text_of(backup, "resource_id");
      call.flag("--in-place") && (id != chosen.present_id || id.empty()) && call.text("WHAT") != "@config")
    return fail(fault::invalid, "The backup is not known to be of the present " + call.text("WHAT") +
                                    "; restore it without --in-place");
  if (call.flag("--in-place") && chosen.location != "none") chosen.on.member = chosen.location;
  interrupt stop;
  bool is_dry = call.flag("--dry-run");
  auto body = TRY(restore_body(call, chosen));
  auto begun =
      TRY(task::begin(chosen.on, stop, "Restoring " + call.text("WHAT"), "POST", chosen.url(backup, "/restore"), body));
  auto result = begun.finish();
  print_job_items(begun, is_dry, is_dry || call.flag("--with-volumes") ? "" : "restore");
  auto done = TRY(result);
  print_created_resources(done["metadata"]["created"], is_dry);
  if (auto disks = listed(done["metadata"], "read_only_disks", ", "); !disks.empty())
    std::cout << "These disks of the copy are read-only, because they lead to the original's volumes or host paths: "
              << printable(disks) << '\n';
  std::cout << (is_dry ? "Would restore" : "Restored") << " the backup of "
            << local_time(text_of(backup, "created_at"), time_detail::seconds) << '\n';
  return {};
}

outcome<void> run_backup_pull(const invocation& call) {
  auto chosen = TRY(chosen_backups(call));
  http_call get{.target = chosen.url(chosen.all.back(), "/files", "path=" + percent_encoded(call.text("PATH")))};
  return download_to(chosen.on, get, call.text("FILE"), "Fetching " + call.text("PATH"));
}

outcome<void> run_backup_browse(const invocation& call) {
  auto chosen = TRY(chosen_backups(call));
  return print_list(
      call, stored_file_columns,
      TRY(chosen.on.at.get(chosen.url(chosen.all.back(), "/entries", "path=" + percent_encoded(call.text("PATH"))))));
}

outcome<void> run_backup_delete(const invocation& call) { return change_backups(call, "Deleting ", nullptr); }
outcome<void> run_backup_pin(const invocation& call) { return change_backups(call, "Pinning ", {{"pinned", true}}); }
outcome<void> run_backup_unpin(const invocation& call) {
  return change_backups(call, "Unpinning ", {{"pinned", false}});
}

} // namespace troupe
