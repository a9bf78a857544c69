#include "cli/base/arriving_file.hpp"
#include "cli/base/confirm.hpp"
#include "cli/base/fields.hpp"
#include "cli/cluster/kinds.hpp"
#include "cli/cluster/runs.hpp"
#include "cli/list/local_time.hpp"
#include "cli/list/text.hpp"
#include "cli/remote/chosen_server.hpp"
#include "messages/try.hpp"

#include <fcntl.h>
#include <filesystem>
#include <iostream>
#include <sys/stat.h>

namespace troupe {

using nlohmann::json;

namespace {

struct restore_heading {
  const char *list, *planned, *done;
};
constexpr restore_heading restore_headings[] = {
    {"created", "To create", "Created"},
    {"changed", "To change", "Changed"},
    {"deleted", "To delete", "Deleted"},
    {"missing", "Recovered only if a pool has the data (images are not)", "Not restored, because the data is gone"},
    {"left", "Not as in the backup", "Not as in the backup"},
};

/// False: it has nothing to list.
bool print_restore(const json& report, bool is_done) {
  bool any = false;
  for (auto& heading : restore_headings) {
    auto items = report.value(heading.list, json::array());
    if (items.empty()) continue;
    any = true;
    std::cout << (is_done ? heading.done : heading.planned) << ":\n";
    for (auto& one : items) std::cout << "  " << printable(one.get<std::string>()) << '\n';
  }
  return any;
}

/// The operation when it has ended, in any way.
outcome<json> send_backup(const server& daemon, const body_file& file, bool dry_run) {
  auto begun = TRY(daemon.request({.method = "POST",
                                   .target = dry_run ? "/1.0/cluster/restore?dry-run=true" : "/1.0/cluster/restore",
                                   .headers = {{"Content-Type", "application/octet-stream"}},
                                   .body = {file}}));
  auto ended = daemon.finish(begun);
  if (ended) return ended;
  if (auto failed = daemon.get(text_of(begun, "operation")); failed && (*failed)["metadata"].is_object())
    print_restore((*failed)["metadata"], true);
  return ended;
}

outcome<void> restore_from_file(const invocation& call, const std::string& path) {
  unique_fd file{::open(path.c_str(), O_RDONLY | O_CLOEXEC)};
  struct stat facts {};
  if (!file || ::fstat(file.get(), &facts) != 0) return fail_errno(errno, "Cannot read " + path);
  if (!S_ISREG(facts.st_mode)) return fail(fault::invalid, path + " is not a regular file");
  body_file backup{file.get(), static_cast<uint64_t>(facts.st_size)};
  server daemon{call.dir}; // a restore may end the trust in a remote client
  auto plan = TRY(send_backup(daemon, backup, true))["metadata"];
  std::cout << "The backup is from " << local_time(text_of(plan, "backup_created_at")) << '\n';
  if (!call.flag("--yes") || call.flag("--dry-run")) {
    if (!print_restore(plan, false)) std::cout << "The cluster is as in the backup\n";
    if (call.flag("--dry-run")) return {};
  }
  TRY(confirm(call, "Restore the cluster from this backup?"));
  auto done = TRY(send_backup(daemon, backup, false));
  print_restore(done["metadata"], true);
  std::cout << "The cluster is restored\n";
  return {};
}

} // namespace

outcome<void> run_cluster_backup(const invocation& call) {
  auto& words = call.words;
  if (words.size() > 2 || (words.size() == 2 && !words[0].ends_with(':')) || words.back().ends_with(':'))
    return call.misuse("Specify one file, after an optional REMOTE:");
  auto found = TRY(find_remote(call, words.size() == 2 ? words[0] : ""));
  auto path = std::filesystem::absolute(words.back());
  auto file = TRY(arriving_file::create(path.parent_path(), path.filename().string() + ".part", 0600));
  TRY(found.on.at.download({.target = "/1.0/cluster/backup",
                            .taker = [&](std::string_view, std::string_view bytes) { return file.write(bytes); }}));
  TRY(file.keep(path.filename()));
  return sync_folder(path.parent_path());
}

outcome<void> run_cluster_restore(const invocation& call) {
  if (call.flag("MEMBER") == call.flag("--file"))
    return call.misuse("Specify either an evacuated MEMBER, or a backup with --file");
  if (call.flag("--file") && call.flag("--action")) return call.misuse("--action needs a MEMBER");
  if (call.flag("--file")) return restore_from_file(call, call.text("--file"));
  auto done = restore_member(TRY(find_typed(member_kind, call, call.text("MEMBER"))), call);
  if (!done && done.error().code == fault::not_found && ::access(call.text("MEMBER").c_str(), R_OK) == 0)
    done.error().message += "; to restore a backup, use --file";
  return done;
}

} // namespace troupe
