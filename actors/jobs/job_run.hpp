#pragma once

#include "actors/jobs/job_host.hpp"
#include "actors/operations/job.hpp"
#include "actors/records/job_records.hpp"
#include "backends/cancel_token.hpp"

#include <atomic>
#include <mutex>

namespace troupe {

/// A paused job has no schedule, and refuses to run.
inline bool is_paused(const job_record& job) { return is_true(get(job.config, "paused")); }

/// One line of the list "items" in an operation's metadata.
struct job_item {
  std::string title;       // "Instance default/web"
  std::string action = {}; // what was done, or would be: "store", "skip", "warning"
  std::string id = {};     // of the resource or backup
  std::string detail = {};
};

inline std::string item_title(const record_key& of) {
  return (of.first == table::instances ? "Instance " : "Storage volume ") + of.second;
}

/// Lines that blocking threads add.
class job_warnings {
public:
  void add(const std::string& line) {
    std::lock_guard guard{lock_};
    lines_.insert(line);
  }
  std::set<std::string> take() {
    std::lock_guard guard{lock_};
    return std::exchange(lines_, {});
  }

private:
  std::mutex lock_;
  std::set<std::string> lines_;
};

/// What the calls of restic have shown of the repository. Blocking threads set it.
struct repository_findings {
  std::atomic<bool> is_damaged = false;
  std::atomic<bool> is_unavailable = false; // until a later call succeeds
};

/// One action of a backup or replication job.
class job_run {
public:
  job_run(job_context& in, job_host& on, job_record of) : context{in}, host{on}, job{std::move(of)} {}

  /// The value of a config key, or its default.
  std::string setting(std::string_view key) const;
  std::chrono::seconds duration(std::string_view key) const;
  /// The request's patterns of instances, separated by commas.
  std::string patterns() const;
  job_state state() const { return stored_job_state(context.records(), job, context.self()); }
  std::shared_ptr<const header> head_in(const std::string& project) const { return context.head_in(project); }
  void show(const std::string& progress) const { context.show("job_progress", progress); }
  /// Runs an operation, which a cancellation of the action cancels.
  outcome<void> perform(role whom, question<operation_record> request) const {
    return context.run(whom, std::move(request), on_cancel::cancel);
  }
  /// Validates a request whose header has `plan`.
  outcome<void> validate(role whom, question<operation_record> request) const {
    return context.ask<operation_record>(whom, std::move(request)).map([](auto&&) {});
  }
  /// Changes this member's state of the job, unless the job has been deleted or this is a dry run.
  outcome<void> change_state(const std::function<void(schema::JobState::Builder)>& change) const;

  /// Lists the item. If it has failed, the others go on.
  void report(const job_item& item, const outcome<void>& done = {});
  /// Puts the items into the operation's metadata.
  void publish_items();
  /// Lists a part only if it has failed.
  void note(const std::string& what, const outcome<void>& done);
  /// An error that names all failed parts, if there are any.
  outcome<void> result() const;

  /// Runs a step whose items call `note`.
  void for_each(const job_step& step, const char* unit, const std::vector<job_task>& items);

  job_context& context;
  services& with = context.with;
  job_host& host;
  const job_record job;
  message<schema::JobStatePost> post = message<schema::JobStatePost>::make([](auto) {});
  bool is_dry = false;
  std::string series = context.id(); // of a repeated run: the operation of its first attempt
  /// They are listed with the next item.
  const std::shared_ptr<job_warnings> warnings = std::make_shared<job_warnings>();
  const std::shared_ptr<repository_findings> findings = std::make_shared<repository_findings>();

private:
  std::vector<std::string> failures_;
  std::vector<std::string> items_; // JSON
  std::set<fault> codes_;          // of those
};

} // namespace troupe
