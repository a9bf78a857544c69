#pragma once

#include "actors/messaging/actor_fibers.hpp"
#include "actors/messaging/member_requests.hpp"
#include "actors/operations/operations.hpp"
#include "actors/records/location.hpp"
#include "backends/cancel_token.hpp"

namespace troupe {

// A job is sequential code that runs several operations, on any members. It runs on a fiber of an actor (job_set.hpp).
// If that actor or the daemon ends, the job stops at its current wait as in a crash, and is later resumed.

inline tl::unexpected<error> job_cancelled() { return fail(fault::cancelled, "The operation was cancelled"); }
inline tl::unexpected<error> job_interrupted() {
  return fail(fault::cancelled, "The daemon was restarted; repeat the command");
}

/// What a cancellation of the job does to an operation that it waits for.
enum class on_cancel : uint8_t { cancel, finish };

struct job_step {
  std::string kind, title; // kinds have no dot, unlike those of sagas
};

/// One of the items of a step.
struct job_task {
  std::function<void()> run;
  bool alone = false; // no other such task runs at the same time
};

/// The waits and the progress of one job. Do not hold a read view across a wait.
class job_context {
public:
  using check = std::function<outcome<void>()>;

  /// `operation` is empty for work that is a part of `by->parent`, or of no operation.
  job_context(services& shared, actor_fibers& on, std::shared_ptr<const header> by, operation_record operation = {});

  services& with;
  const std::shared_ptr<const header> head; // for its requests: their parent is the job
  cancel_token stop;                        // for blocking work
  config_map metadata;                      // added to the operation at its end; the values are JSON

  const std::string& id() const { return head->parent; }
  const operation_record& operation() const { return operation_; }
  snapshot records() const { return with.db.read(); }
  caf::event_based_actor* actor() const { return fibers_.self; }
  member_id self() const { return own_member(records()); }
  std::shared_ptr<const header> head_in(const std::string& project) const;
  /// For a request with the permissions of that caller.
  std::shared_ptr<const header> head_as(const principal& who, const std::string& project) const;

  bool is_cancelled() const { return stop.cancelled(); }
  void cancel();

  // ---- waits

  template <class Reply>
  outcome<Reply> ask(role whom, question<Reply> request) {
    return read_answer<Reply>(ask_untyped(whom, std::move(request)));
  }
  outcome<void> commit(batch change);
  /// Plans again while the conditions fail.
  outcome<void> commit_planned(const change_plan& plan);

  /// Begins an operation on this member, and waits for its end.
  outcome<void> run(role whom, question<operation_record> request, on_cancel policy);
  outcome<void> await(const std::string& operation, on_cancel policy);
  /// The same on any member. They wait for a daemon that restarts, and fail with fault::unavailable if it is offline.
  outcome<void> run_at(member_id whom, member_request request, on_cancel policy);
  outcome<void> await_at(member_id whom, const std::string& operation, on_cancel policy, bool across_restarts = true);

  template <class Work>
  auto blocking(Work&& work) {
    return run_blocking(*with.long_work, work);
  }

  // These fail when the job is cancelled.
  outcome<void> delay(std::chrono::nanoseconds time);
  /// `is_ready` is checked when the fiber wakes, as for an `awaited` result.
  outcome<void> wait(const std::function<bool()>& is_ready);
  /// Repeats `attempt` after each `job_set::notify`, while it fails with fault::unavailable or fault::busy.
  /// fault::timed_out carries its last message.
  outcome<void> until(std::chrono::seconds patience, const check& attempt);
  /// The same at growing intervals, for outside programs that report no changes.
  outcome<void> retry(std::chrono::seconds patience, const check& attempt);
  /// `is_ready` is checked after each commit. It also succeeds when the time is over.
  outcome<void> await_records(std::chrono::seconds patience, const std::function<bool()>& is_ready);

  // ---- progress

  /// Shows the steps that are to come.
  void plan(const std::vector<job_step>& steps);
  /// Runs a step, between the fault points KIND/STEP/begun and KIND/STEP/acted. Steps within a step are not shown.
  outcome<void> step(const job_step& which, const check& work);
  /// Shows a step as done before the job was resumed.
  void skip(const job_step& which);
  /// Runs the tasks of the current step in order, `width` at a time, and counts them in that unit. A cancellation
  /// begins no more of them, and is then the result.
  outcome<void> for_each(const char* unit, const std::vector<job_task>& tasks, size_t width = 1);
  /// A sentence in the operation's metadata, for LXD's clients. `key` ends in "_progress".
  void show(const std::string& key, const std::string& text) const;

private:
  response ask_untyped(role whom, letter request);
  outcome<void> repeat(std::chrono::seconds patience, std::chrono::milliseconds pause, const check& attempt);
  outcome<void> reach_fault_point(const std::string& step, const char* moment) const;
  size_t index_of(const job_step& which);
  void change_step(size_t index, const std::function<void(schema::Step::Builder)>& change);

  actor_fibers& fibers_;
  const operation_record operation_; // as it has begun or was resumed
  std::vector<message<schema::Step>> steps_;
  std::optional<size_t> running_step_;
};

using job_body = std::function<outcome<void>(job_context&)>;

/// The job's stored child operations, also those from before a restart.
std::vector<operation_record> children_of_job(const job_context& job);

} // namespace troupe
