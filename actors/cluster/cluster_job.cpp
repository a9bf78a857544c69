#include "actors/cluster/cluster_job.hpp"

#include "actors/messaging/ask.hpp"
#include "actors/messaging/cluster_view.hpp"

#include <caf/event_based_actor.hpp>
#include <list>

namespace troupe {
namespace {

constexpr std::chrono::milliseconds member_restart_pause{500};

// An operation that has ended refuses, which changes nothing.
void cancel_at(const cluster_job& job, member_id whom, const std::string& operation) {
  call_member(job.with, whom, cancel_request(operation), [](const outcome<member_reply>&) {});
}

bool has_record(const snapshot& records, const std::string& key) {
  return records.get(table::instances, key) || records.get(table::custom_volumes, key);
}

struct task_queue {
  job_ptr job;
  std::list<job_task> waiting;
  size_t free_slots;
  std::string failure;
  job_then then;
  size_t running = 0;
  bool has_lone_task = false;
  std::string failed = {};
};

void run_next_tasks(const std::shared_ptr<task_queue>& all) {
  for (auto at = all->waiting.begin(); at != all->waiting.end() && all->free_slots > 0 && !all->job->is_cancelled;) {
    if (at->alone && std::exchange(all->has_lone_task, true)) {
      ++at;
      continue;
    }
    auto task = std::move(*at);
    at = all->waiting.erase(at);
    --all->free_slots, ++all->running;
    // By a message, because a task may end before it returns.
    task.run([all, key = task.key, alone = task.alone](const outcome<void>& done) {
      send(all->job->self, all->job->self, resume{[all, key, alone, done] {
             ++all->free_slots, --all->running;
             if (alone) all->has_lone_task = false;
             if (!done && has_record(all->job->with.db.read(), key))
               all->failed += (all->failed.empty() ? "" : "; ") + key + ": " + done.error().message;
             run_next_tasks(all);
           }});
    });
  }
  if (all->running > 0) return;
  if (all->waiting.empty() && all->failed.empty()) return all->then({});
  all->then(all->job->is_cancelled ? job_cancelled() : fail(fault::backend_failed, all->failure + ": " + all->failed));
}

} // namespace

std::shared_ptr<const header> cluster_job::head_in(const std::string& project) const {
  return member_job{with, head}.in(project).head;
}

void cluster_job::tell(const std::string& key, const std::string& text) const {
  post(with.find(role::operations), operation_progress{id(), key, text});
}

void cluster_job::cancel() {
  is_cancelled = true;
  for (auto& [whom, operation] : std::exchange(cancellable, {})) cancel_at(*this, whom, operation);
}

void cluster_job::add_cancellable(member_id at, const std::string& operation) {
  is_cancelled ? cancel_at(*this, at, operation) : void(cancellable.emplace(at, operation));
}

void await_at(const job_ptr& job, member_id whom, const std::string& operation, const job_then& then) {
  auto ended = [job, whom, operation, then](const outcome<member_reply>& answer) {
    auto member = find_member(job->with.db.read(), whom);
    if (!answer && answer.error().code == fault::unavailable && member && member->online)
      return send_later(job->self, member_restart_pause, resume{[=] { await_at(job, whom, operation, then); }});
    job->cancellable.erase({whom, operation});
    then(answer.map([](auto&&) {}));
  };
  call_member(job->self, job->with, whom, await_request(operation), ended);
}

void run_at(const job_ptr& job, member_id whom, member_request request, const job_then& then, bool cancellable) {
  call_member(job->self, job->with, whom, std::move(request), [=](const outcome<member_reply>& begun) {
    if (!begun) return then(tl::unexpected{begun.error()});
    auto operation = operation_in(*begun);
    if (cancellable) job->add_cancellable(whom, operation);
    await_at(job, whom, operation, then);
  });
}

void run_tasks(const job_ptr& job, std::vector<job_task> tasks, size_t width, std::string failure, job_then then) {
  run_next_tasks(std::make_shared<task_queue>(
      task_queue{job, {tasks.begin(), tasks.end()}, width, std::move(failure), std::move(then)}));
}

} // namespace troupe
