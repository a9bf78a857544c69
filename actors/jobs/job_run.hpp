#pragma once

#include "actors/jobs/job_host.hpp"
#include "actors/records/job_records.hpp"
#include "backends/cancel_token.hpp"

#include <mutex>

namespace troupe {

/// A paused job has no schedule, and refuses to run.
inline bool is_paused(const job_record& job) { return is_true(get(job.config, "paused")); }

/// One piece of a job's work, on a thread that may block.
class job_run {
public:
  /// `head->parent` is its operation, if it has one.
  job_run(services& all, job_host& on, job_record of, std::shared_ptr<const header> by)
      : with{all}, host{on}, job{std::move(of)}, head{std::move(by)} {}

  /// The value of a config key, or its default.
  std::string setting(std::string_view key) const;
  std::shared_ptr<const header> head_in(const std::string& project) const;
  void show(const std::string& progress) const;

  /// Begins an operation, and returns it when it has succeeded. A cancellation of the run cancels it.
  outcome<operation_record> perform(role whom, question<operation_record> request);
  outcome<operation_record> await(const operation_record& begun);
  /// Repeats `plan` while its conditions fail.
  outcome<void> commit(const change_plan& plan) const;
  /// Changes this member's state of the job, unless the job has been deleted.
  outcome<void> change_state(const std::function<void(schema::JobState::Builder)>& change) const;

  /// Remembers that one part has failed. The others go on.
  void note(const std::string& what, const outcome<void>& done);
  /// An error that names all failed parts, if there are any.
  outcome<void> result() const;

  /// Any thread.
  void cancel();
  /// Cancels it because its actor ends. Its result is not recorded, so that the next actor runs it again.
  void abandon() {
    is_abandoned_ = true;
    cancel();
  }
  bool is_abandoned() const { return is_abandoned_ || host.is_stopping; }

  services& with;
  job_host& host;
  const job_record job;
  const std::shared_ptr<const header> head;
  cancel_token stop;
  config_map metadata; // for its operation; the values are JSON

private:
  std::vector<std::string> failures_;
  std::atomic<bool> is_abandoned_ = false;
  std::mutex lock_;
  std::string child_; // the operation that it waits for
};

} // namespace troupe
