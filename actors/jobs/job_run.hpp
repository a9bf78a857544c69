#pragma once

#include "actors/jobs/job_host.hpp"
#include "actors/operations/job.hpp"
#include "actors/records/job_records.hpp"
#include "backends/cancel_token.hpp"

#include <mutex>

namespace troupe {

/// A paused job has no schedule, and refuses to run.
inline bool is_paused(const job_record& job) { return is_true(get(job.config, "paused")); }

/// One action of a backup or replication job.
class job_run {
public:
  job_run(job_context& in, job_host& on, job_record of) : context{in}, host{on}, job{std::move(of)} {}

  /// The value of a config key, or its default.
  std::string setting(std::string_view key) const;
  std::shared_ptr<const header> head_in(const std::string& project) const { return context.head_in(project); }
  void show(const std::string& progress) const { context.show("job_progress", progress); }
  /// Runs an operation, which a cancellation of the action cancels.
  outcome<void> perform(role whom, question<operation_record> request) const {
    return context.run(whom, std::move(request), on_cancel::cancel);
  }
  /// Changes this member's state of the job, unless the job has been deleted.
  outcome<void> change_state(const std::function<void(schema::JobState::Builder)>& change) const;

  /// Remembers that one part has failed. The others go on.
  void note(const std::string& what, const outcome<void>& done);
  /// An error that names all failed parts, if there are any.
  outcome<void> result() const;

  /// Runs a step whose items call `note`.
  void for_each(const job_step& step, const char* unit, const std::vector<job_task>& items);

  job_context& context;
  services& with = context.with;
  job_host& host;
  const job_record job;

private:
  std::vector<std::string> failures_;
  std::set<fault> codes_; // of those
};

} // namespace troupe
