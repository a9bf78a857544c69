#include "cli/base/interrupt.hpp"
#include "cli/jobs/commands.hpp"
#include "cli/jobs/job_items.hpp"
#include "cli/jobs/stored_backups.hpp"
#include "cli/list/local_time.hpp"
#include "cli/list/text.hpp"
#include "cli/resources/kinds.hpp"
#include "cli/tasks/task.hpp"
#include "messages/percent.hpp"
#include "messages/time.hpp"
#include "runtime/base/uuid.hpp"

#include <iostream>
#include <set>

namespace troupe {

using nlohmann::json;

namespace {

constexpr const char* recovering_key = "user.troupe.recovering"; // while the job has it, it restores no backup job

int64_t time_of_backup(const json& backup) { return from_rfc3339(text_of(backup, "created_at")).value_or(0); }

/// Restores the configuration, the instances and volumes that it lists, and those that were stored after it.
class server_recovery {
public:
  server_recovery(stored_backups backups, const interrupt& stop, bool is_dry)
      : backups_{std::move(backups)}, stop_{stop}, is_dry_{is_dry} {
    choose_backups(json::object());
  }

  // A profile may need a volume, and a group's permissions an instance, so the configuration comes after each.
  outcome<void> run(const std::string& job_url) {
    if (!latest_.contains(""))
      return fail(fault::not_found, "The repository has no backup of a server's configuration");
    std::cout << (is_dry_ ? "Would restore" : "Restoring") << " the server as of "
              << local_time(text_of(latest_[""], "created_at")) << '\n';
    TRY(restore_configuration());
    for (auto* kind : {"storage volume ", "instance "}) {
      for (auto& entry : latest_)
        if (entry.first.starts_with(kind)) TRY(restore_if_wanted(entry.first));
      if (!is_dry_) TRY(restore_configuration());
    }
    if (!is_dry_ && failures_.empty() && configuration_error_.empty()) {
      TRY(backups_.on.at.change("PATCH", job_url, {{"config", {{recovering_key, ""}}}}));
      TRY(restore_configuration());
    }
    auto completeness = report_missing();
    if (!configuration_error_.empty()) failures_.push_back(configuration_error_);
    if (failures_.empty()) return completeness;
    return fail(fault::backend_failed,
                joined(failures_, "; ") +
                    ". Correct that, and run the command again; it restores the backup jobs last");
  }

private:
  /// `titles`: by ID, for the backups that are known to be of an instance or volume of the configuration.
  void choose_backups(const json& titles) {
    latest_.clear();
    for (auto& one : backups_.all) {
      auto type = text_of(one, "type");
      auto title =
          (type == "custom" ? "storage volume " : "instance ") + text_of(one, "project") + '/' + subject_of_backup(one);
      if (!titles.contains(text_of(one, "id"))) latest_[type == "server" ? "" : title] = one;
    }
    // A namesake counts only if it was stored after the configuration, and so has replaced the listed one.
    for (auto& one : backups_.all) {
      auto title = titles.value(text_of(one, "id"), "");
      if (!title.empty() &&
          (!latest_.contains(title) ||
           time_of_backup(latest_[title]) <= std::max(time_of_backup(one), time_of_backup(latest_[""]))))
        latest_[title] = one;
    }
  }

  // A failed operation has the lists too.
  outcome<void> restore_configuration() {
    auto begun = TRY(task::begin(backups_.on, stop_, "Restoring the configuration", "POST",
                                 backups_.url(latest_[""], "/restore"), {{"dry_run", is_dry_}}));
    auto done = begun.finish();
    configuration_error_ = done ? "" : done.error().message;
    auto lists = begun.operation().value("metadata", json::object());
    if (!lists.contains("missing")) return fail(fault::backend_failed, configuration_error_);
    print_created_resources(lists["created"], is_dry_);
    for (const auto& item : lists["items"])
      if (text_of(item, "action") == "warning" && warned_.insert(text_of(item, "detail")).second)
        std::cerr << "Warning: " << printable(text_of(item, "detail")) << '\n';
    for (const auto& title : lists.value("adopted", std::vector<std::string>{}))
      if (adopted_.insert(title).second) std::cout << "Found in a surviving pool: " << printable(title) << '\n';
    obstacles_ = lists.value("obstacles", json::object());
    missing_ = lists["missing"].get<std::vector<std::string>>();
    missing_host_paths_ = lists.value("missing_host_paths", std::vector<std::string>{});
    creation_times_ = lists.value("creation_times", json::object());
    members_ = lists.value("members", json::object());
    choose_backups(lists.value("titles", json::object()));
    return {};
  }

  bool predates_its_subject(const std::string& title) const {
    return time_of_backup(latest_.at(title)) < from_rfc3339(creation_times_.value(title, "")).value_or(0);
  }

  // Images are never stored.
  outcome<void> report_missing() const {
    auto lost = doubtful_;
    for (auto& title : missing_) {
      if (latest_.contains(title) || adopted_.contains(title)) continue;
      std::cout << "Not in the repository: " << printable(title) << '\n';
      if (!title.starts_with("image ")) lost.push_back(title);
    }
    for (const auto& title : missing_host_paths_) {
      std::cout << "Not in the repository, and not on this host: " << printable(title) << '\n';
      lost.push_back(title);
    }
    if (lost.empty()) return {};
    return fail(fault::not_found, (is_dry_ ? "The" : "Everything else is restored, but the") +
                                      std::string{" repository has no backup of: "} + joined(lost, ", "));
  }

  outcome<bool> exists_on_server(const json& backup) const {
    auto pool = text_of(backup, "pool");
    auto collection =
        pool.empty() ? "/1.0/instances/" : "/1.0/storage-pools/" + percent_encoded(pool) + "/volumes/custom/";
    auto found = backups_.on.at.get(collection + percent_encoded(text_of(backup, "name")) +
                                    "?project=" + percent_encoded(text_of(backup, "project")));
    if (!found && found.error().code == fault::not_found) return false;
    return found.map([](auto&&) { return true; });
  }

  outcome<void> restore_if_wanted(const std::string& title) {
    auto skip = [&](const char* reason) {
      std::cout << "Skipped " << printable(title) << ": " << reason << '\n';
      return outcome<void>{};
    };
    if (adopted_.contains(title)) return skip("its pool has newer data");
    auto id = text_of(latest_[title], "resource_id");
    if (!id.empty() && backups_.on.at.get("/1.0/ids/" + percent_encoded(id))) return skip("it exists on this server");
    if (std::ranges::count(missing_, title) > 0) {
      // The listed one may have been restored from that backup.
      if (predates_its_subject(title))
        doubtful_.push_back(title + " (it now has the data of an earlier one with that name)");
      return restore(title);
    }
    if (creation_times_.contains(title) && !id.empty())
      return skip("another one has its name on this server, so its backup is NOT restored");
    if (creation_times_.contains(title) || TRY(exists_on_server(latest_[title])))
      return skip("it exists on this server");
    if (time_of_backup(latest_[title]) > time_of_backup(latest_[""])) return restore(title);
    return skip("it was deleted or renamed after its last backup");
  }

  outcome<void> restore_from(const stored_backups& there, const std::string& title, const json& as) {
    if (is_dry_) return {};
    auto begun =
        TRY(task::begin(there.on, stop_, "Restoring " + title, "POST", there.url(latest_[title], "/restore"), as));
    auto done = TRY(begun.finish());
    print_job_items(begun, false, "restore");
    if (auto disks = listed(done["metadata"], "read_only_disks", ", "); !disks.empty())
      std::cerr << "Warning: These disks of the " << printable(title)
                << " are read-only, because another volume has their source's name: " << printable(disks) << '\n';
    return {};
  }

  outcome<void> restore(const std::string& title) {
    stored_backups there{backups_.on, backups_.path};
    there.on.member = members_.value(title, "");
    auto key = title.substr(title.rfind(' ', title.find('/')) + 1);
    auto parts = split(key, '/'); // PROJECT/NAME, or PROJECT/POOL/NAME
    json as{{"project", parts.front()}, {"name", parts.back()}, {"pool", parts.size() == 3 ? parts[1] : ""}};
    as["keep_identity"] = true;
    if (time_of_backup(latest_[title]) < time_of_backup(latest_[""]) && !predates_its_subject(title))
      as["configuration"] = latest_[""]["id"];
    auto done =
        obstacles_.contains(title) ? fail(fault::invalid, text_of(obstacles_, title)) : restore_from(there, title, as);
    if (done)
      std::cout << (is_dry_ ? "Would restore " : "Restored ") << printable(title) << " as of "
                << local_time(text_of(latest_[title], "created_at")) << '\n';
    else
      failures_.push_back("Cannot restore the " + title + ": " + done.error().message);
    return stop_.check();
  }

  stored_backups backups_;
  const interrupt& stop_;
  const bool is_dry_;
  std::set<std::string> adopted_; // from pools that have survived
  std::set<std::string> warned_;
  json obstacles_;                     // by title
  std::map<std::string, json> latest_; // by their titles in the list "missing"; "": the configuration
  std::vector<std::string> missing_, missing_host_paths_, failures_, doubtful_;
  json creation_times_; // by title: of all that the configuration lists
  json members_;        // by title: where it is restored
  std::string configuration_error_;
};

outcome<void> recover_through(const invocation& call, const remote& on, const std::string& job, const interrupt& stop) {
  auto backups = TRY(stored_backups::list(call, on, job));
  TRY(backups.check_readable());
  TRY(backups.keep_until(call));
  TRY(backups.check_one_host());
  return server_recovery{std::move(backups), stop, call.flag("--dry-run")}.run("/1.0/backup-jobs/" + job);
}

} // namespace

outcome<void> run_backup_recover(const invocation& call) {
  auto config = TRY(read_pairs(call.words));
  config[recovering_key] = "true";
  auto on = TRY(find_remote(call, "")).on;
  if (call.flag("--dry-run")) TRY(check_knows_job_options(on));
  auto job = "recovery-" + random_hex(4);
  interrupt stop;
  TRY(on.at.change("POST", "/1.0/backup-jobs",
                   {{"name", job}, {"description", "Of troupe backup recover"}, {"config", config}}));
  auto done = recover_through(call, on, job, stop);
  auto deleted = on.at.change("DELETE", "/1.0/backup-jobs/" + job, nullptr);
  return done ? deleted.map([](auto&&) {}) : done;
}

} // namespace troupe
