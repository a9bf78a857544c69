#include "cli/base/interrupt.hpp"
#include "cli/jobs/commands.hpp"
#include "cli/jobs/download.hpp"
#include "cli/jobs/stored_backups.hpp"
#include "cli/list/local_time.hpp"
#include "cli/list/text.hpp"
#include "cli/resources/kinds.hpp"
#include "cli/tasks/task.hpp"
#include "messages/percent.hpp"

#include <iostream>

namespace troupe {

using nlohmann::json;

namespace {

constexpr column stored_backup_columns[] = {
    {'i', "ID", [](const json& one) { return text_of(one, "id").substr(0, 8); }},
    {'T', "TIME", [](const json& one) { return local_time(text_of(one, "created_at"), time_detail::seconds); }},
    field_column('e', "PROJECT", "project"),
    {'n', "NAME", subject_of_backup},
    field_column('t', "TYPE", "type"),
    field_column('h', "HOST", "host"),
    field_column('j', "JOB", "job", false),
};

/// Those of WHAT in the project, or all if it is not given.
outcome<stored_backups> typed_backups(const invocation& call) {
  auto job = TRY(find_remote(call, call.text("JOB")));
  if (job.name.empty()) return call.misuse("The name of the job is missing");
  auto out = TRY(stored_backups::list(call, job.on.targeted(call), job.name));
  auto project = job.on.project.empty() ? "default" : job.on.project;
  if (auto& what = call.text("WHAT"); !what.empty())
    std::erase_if(out.all.get_ref<json::array_t&>(), [&](const json& one) {
      return subject_of_backup(one) != what || (what != "@config" && text_of(one, "project") != project);
    });
  return out;
}

/// The one that --id or --at chooses, or else the latest, is the last of the list.
outcome<stored_backups> chosen_backups(const invocation& call) {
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
  TRY(out.check_one_host());
  return out;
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
  interrupt stop;
  json as{
      {"name", call.text("NEW-NAME")}, {"pool", call.text("--storage")}, {"project", call.text("--target-project")}};
  auto done =
      TRY(do_task(chosen.on, stop, "Restoring " + call.text("WHAT"), "POST", chosen.url(backup, "/restore"), as));
  print_created_resources(done["metadata"]["created"]);
  if (auto disks = listed(done["metadata"], "read_only_disks", ", "); !disks.empty())
    std::cout << "These disks of the copy are read-only, because they lead to the original's volumes or host paths: "
              << printable(disks) << '\n';
  std::cout << "Restored the backup of " << local_time(text_of(backup, "created_at"), time_detail::seconds) << '\n';
  return {};
}

outcome<void> run_backup_pull(const invocation& call) {
  auto chosen = TRY(chosen_backups(call));
  http_call get{.target = chosen.url(chosen.all.back(), "/files", "path=" + percent_encoded(call.text("PATH")))};
  return download_to(chosen.on, get, call.text("FILE"), "Fetching " + call.text("PATH"));
}

outcome<void> run_backup_delete(const invocation& call) {
  auto job = TRY(find_remote(call, call.text("JOB")));
  stored_backups backups{job.on.targeted(call), "/1.0/backup-jobs/" + percent_encoded(job.name) + "/backups"};
  interrupt stop;
  for (auto& id : call.words)
    TRY(do_task(backups.on, stop, "Deleting " + id, "DELETE", backups.url({{"id", id}}), nullptr));
  return {};
}

} // namespace troupe
