#include "actors/operations/job_set.hpp"

#include "actors/messaging/cluster_view.hpp"
#include "actors/operations/job_kinds.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/caller.hpp"
#include "actors/records/project_shares.hpp"
#include "runtime/invariant.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

principal owner_of_job(const operation_record& record) {
  return record.read([](schema::Operation::Reader op) {
    auto owner = op.getOwner();
    return principal{owner.getUsername(), std::string{protocol_name(owner.getProtocol())}, owner.getAddress(),
                     owner.getUid()};
  });
}

/// Repeats the request while the OPERATIONS actor starts, which then wakes all jobs.
template <class Request>
outcome<operation_record> ask_operations(job_context& job, const actor_fibers& fibers, Request request) {
  for (;;) {
    auto seen = fibers.wakes();
    auto reply = request(job);
    if (reply || reply.error().code != fault::busy) return reply;
    fiber::current()->wait_until([&] { return fibers.wakes() != seen; });
  }
}

outcome<operation_record> current_record(job_context& job) {
  return job.ask<operation_record>(role::operations, find_operation{job.id()});
}

/// The blocking work of a job can outlast its actor. The job that takes its place waits for that.
step_turns::turn take_job_turn(job_context& job) {
  awaited<step_turns::turn> later;
  auto turn = job.with.turns->take(job.id(), later);
  return turn ? turn : later.get();
}

// Until the member is current, it does not know what has become of its earlier commits.
void await_earlier_work(job_context& job) {
  fiber::current()->wait_until([&] {
    auto now = job.with.cluster->now();
    return !is_clustered(job.records()) || (now.current && now.leader != 0);
  });
  for (auto& child : children_of_job(job))
    if (job.records().get(table::journal, id_of(child))) static_cast<void>(job.await(id_of(child), on_cancel::cancel));
}

} // namespace

job_set::job_set(caf::event_based_actor* self, services& with, role runner, job_body resume,
                 std::function<void()> ended)
    : with_{with}, runner_{runner}, resume_{std::move(resume)}, ended_{std::move(ended)}, fibers_{self,
                                                                                                  with.is_stopping} {}

std::shared_ptr<job_set> job_set::make(caf::event_based_actor* self, services& with, role runner, job_body resume,
                                       std::function<void()> ended) {
  std::shared_ptr<job_set> made{new job_set{self, with, runner, std::move(resume), std::move(ended)}};
  self->attach_functor([made] {
    for (auto& job : std::exchange(made->contexts_, {})) job->stop.cancel();
    made->fibers_.abandon();
    made->resume_ = nullptr; // both refer to the actor's state
    made->ended_ = nullptr;
  });
  made->resume_interrupted();
  made->resume_late_ones();
  return made;
}

handlers job_set::messages() {
  return handlers{
      [this](const step_interrupt& stop) { cancel(stop.operation()); },
      [this](operations_started) {
        resume_late_ones();
        notify();
      },
      [](const resume& back) { back.run(); },
  };
}

void job_set::start(std::shared_ptr<const header> head, const operation_record& record,
                    std::function<void(job_context&)> work) {
  auto entry =
      contexts_.insert(contexts_.end(), std::make_shared<job_context>(with_, fibers_, std::move(head), record));
  fibers_.start([this, entry, job = *entry, work = std::move(work)] {
    auto done = without_exceptions([&] { return work(*job), outcome<void>{}; });
    if (!done) log().error("{}", done.error().message);
    contexts_.erase(entry);
  });
}

void job_set::spawn(std::shared_ptr<const header> head, std::function<void(job_context&)> work) {
  bool is_cancelled = !head->parent.empty() && std::ranges::any_of(contexts_, [&](auto& job) {
    return job->id() == head->parent && job->is_cancelled();
  });
  start(std::move(head), {}, std::move(work));
  if (is_cancelled) contexts_.back()->stop.cancel();
}

void job_set::cancel(const std::string& id) {
  for (auto& job : contexts_)
    if (!id.empty() && job->id() == id) job->cancel();
}

void job_set::run(active_entry entry, const operation_record& record, principal caller, job_body body) {
  entry->id = id_of(record);
  // A tenant's restore learns only from the backup what it will change, and is authorized then.
  if (!is_tenant(caller) || !entry->kind.starts_with("backup_job.")) caller.level = trust::full;
  header head{.who = std::move(caller),
              .project = record.read([](auto op) { return text(op.getProject()); }),
              .parent = entry->id};
  start(std::make_shared<header>(head), record, [this, entry, body = std::move(body)](job_context& job) {
    auto turn = take_job_turn(job);
    auto state = ask_operations(job, fibers_, current_record).map(state_of).value_or(schema::Operation::State::RUNNING);
    if (state == schema::Operation::State::CANCELLING) job.cancel();
    auto done = is_over(state) ? outcome<void>{} : without_exceptions([&] { return body(job); });
    active_.erase(entry); // before a client sees the end, and asks for the next
    notify();
    if (ended_) ended_();
    static_cast<void>(ask_operations(job, fibers_, [&](job_context&) {
      finish_live last{job.id(), done.has_value(), done ? error{} : done.error(), job.metadata};
      return job.ask<void>(role::operations, last).and_then([&] {
        return job.ask<operation_record>(role::operations, await_operation{job.id()});
      });
    }));
  });
}

void job_set::begin(begin_live operation, job_body body, on_begun begun) {
  auto* kind = find_job_kind(operation.kind);
  check_invariant(kind && kind->runner == runner_, "a job begins in the actor that resumes it");
  operation.type = schema::Operation::Class::TASK;
  auto entry = active_.insert(active_.end(), {"", operation.kind, operation.entity});
  spawn(internal_header(),
        [this, entry, operation, body = std::move(body), begun = std::move(begun)](job_context& job) {
          auto record = job.ask<operation_record>(role::operations, operation);
          record ? run(entry, *record, operation.head->who, body) : void(active_.erase(entry));
          notify();
          begun(record);
        });
}

void job_set::resume_interrupted() {
  auto records = with_.db.read();
  for (auto& id : keys_of(records, table::journal)) {
    auto record = load<schema::Operation>(records, table::operations, id);
    auto* kind = record ? find_job_kind(*record) : nullptr;
    if (!kind || kind->runner != runner_ ||
        std::ranges::any_of(contexts_, [&](auto& job) { return id_of(job->operation()) == id; }))
      continue;
    auto found = record->read([&](auto op) { return active_job{id, op.getKind(), op.getEntity()}; });
    run(active_.insert(active_.end(), found), *record, owner_of_job(*record), [resume = resume_](job_context& job) {
      await_earlier_work(job);
      log().info("Resuming the operation {}", job.id());
      return resume(job);
    });
  }
}

// An operation may have been on its way into the journal when this actor or the OPERATIONS actor failed.
void job_set::resume_late_ones() {
  if (!resume_) return;
  spawn(internal_header(), [this](job_context& job) {
    if (!job.ask<void>(role::operations, await_listed{})) return; // its start calls this again
    fiber::current()->wait_until([this] { return std::ranges::count(active_, std::string{}, &active_job::id) == 0; });
    resume_interrupted();
  });
}

} // namespace troupe
