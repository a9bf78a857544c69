#include "cli/base/fields.hpp"
#include "cli/jobs/commands.hpp"
#include "cli/jobs/job_items.hpp"
#include "cli/jobs/stored_backups.hpp"
#include "cli/list/list.hpp"
#include "messages/time.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <ctime>

namespace troupe {

using nlohmann::json;

namespace {

std::string age_of_copy(const json& status, const char* field) {
  auto time = from_rfc3339(text_of(status, field)).value_or(0);
  if (time <= 0) return "never";
  auto age = std::max<int64_t>(std::time(nullptr) - time / second_ns, 0);
  for (auto [unit, name] : {std::pair{86400L, " d ago"}, {3600L, " h ago"}, {60L, " min ago"}})
    if (age >= 2 * unit) return std::to_string(age / unit) + name;
  return std::to_string(age) + " s ago";
}

constexpr column backup_status_columns[] = {
    field_column('e', "PROJECT", "project"),
    {'n', "NAME", subject_of_backup},
    field_column('t', "TYPE", "type", false),
    {'s', "STATE", [](const json& one) { return upper(text_of(one, "state")); }},
    {'b', "BACKUP", [](const json& one) { return age_of_copy(one, "last_job_at"); }},
    {'r', "REPLICA", [](const json& one) { return age_of_copy(one, "last_replica_at"); }},
    {'T', "TEST RESTORE", [](const json& one) { return age_of_copy(one, "last_test_at"); }},
    {'j', "JOBS",
     [](const json& one) {
       return std::string{trimmed(listed(one, "jobs", "\n") + '\n' + listed(one, "replicas", "\n"))};
     }},
    {'u', "NOT COVERED", [](const json& one) { return listed(one, "uncovered", "\n"); }},
    field_column('i', "ID", "id", false),
};

} // namespace

outcome<void> run_backup_status(const invocation& call) {
  auto there = TRY(find_remote(call, call.text("REMOTE")));
  if (!there.name.empty()) return call.misuse("The command takes only a remote, as REMOTE:");
  TRY(check_knows_job_options(there.on));
  auto all = TRY(there.on.at.get(call.flag("--project") ? there.on.url("/1.0/backup-status", "volumes=true")
                                                        : "/1.0/backup-status?volumes=true&all-projects=true"));
  TRY(print_list(call, backup_status_columns, all));
  auto gaps = std::count_if(all.begin(), all.end(),
                            [](const json& one) { return one["state"] != "ok" && one["state"] != "exempt"; });
  if (gaps == 0 || !call.flag("--check")) return {};
  return fail(fault::wrong_state,
              "Instances and volumes without a current and complete backup or replica: " + std::to_string(gaps));
}

} // namespace troupe
