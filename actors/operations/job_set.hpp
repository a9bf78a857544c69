#pragma once

#include "actors/operations/job.hpp"

namespace troupe {

/// The jobs of one actor, which has a thread of its own. It includes `messages()` in its behaviour, and calls `notify`
/// after each standing_changed. A job has all permissions, in the name of its caller: check those before it begins.
class job_set {
public:
  using on_begun = std::function<void(const outcome<operation_record>&)>;

  /// `resume` continues the jobs of `runner` that a restart has interrupted. It runs when the member has a quorum, and
  /// when the job's operations on this member have ended. `ended` is called after each job.
  static std::shared_ptr<job_set> make(caf::event_based_actor* self, services& with, role runner, job_body resume = {},
                                       std::function<void()> ended = {});
  handlers messages();

  /// Stores the operation, whose kind is one of job_kinds.hpp, calls `begun`, and runs the job.
  void begin(begin_live operation, job_body body, on_begun begun);
  /// Runs work without an operation of its own, which is not resumed. It is cancelled with the job `head->parent`.
  void spawn(std::shared_ptr<const header> head, std::function<void(job_context&)> work);
  /// The same, and its result answers the current request.
  template <class Reply, class Work>
  reply_promise<Reply> reply_with(std::shared_ptr<const header> head, Work work) {
    reply_promise<Reply> promise = promise_of(fibers_.self);
    spawn(std::move(head), [promise, work](job_context& job) {
      answer(promise, without_exceptions([&]() -> outcome<Reply> { return work(job); }));
    });
    return promise;
  }

  /// Something has changed that jobs may wait for.
  void notify() { fibers_.wake_all(); }
  /// `id` is empty while its operation is being stored.
  struct active_job {
    std::string id, kind, entity;
  };
  /// Also those that wait to be resumed.
  const std::list<active_job>& active() const { return active_; }
  void cancel(const std::string& id);

private:
  using active_entry = std::list<active_job>::iterator;
  job_set(caf::event_based_actor* self, services& with, role runner, job_body resume, std::function<void()> ended);
  void start(std::shared_ptr<const header> head, const operation_record& record,
             std::function<void(job_context&)> work);
  void run(active_entry entry, const operation_record& record, principal caller, job_body body);
  void resume_interrupted();
  void resume_late_ones();

  services& with_;
  const role runner_;
  job_body resume_;
  std::function<void()> ended_;
  actor_fibers fibers_;
  std::list<std::shared_ptr<job_context>> contexts_;
  std::list<active_job> active_;
};

} // namespace troupe
