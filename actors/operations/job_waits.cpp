#include "actors/messaging/readiness.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/operations/job.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/operations/operation_view.hpp"
#include "actors/records/error_record.hpp"
#include "actors/records/event_cause.hpp"
#include "messages/try.hpp"

#include <caf/sec.hpp>

namespace troupe {
namespace {

// A member does not report the end of its restart to those whose requests have failed.
constexpr std::chrono::milliseconds member_restart_pause{500};

bool is_transient(const error& why) { return why.code == fault::unavailable || why.code == fault::busy; }

} // namespace

job_context::job_context(services& shared, actor_fibers& on, std::shared_ptr<const header> by,
                         operation_record operation)
    : with{shared}, head{std::move(by)}, fibers_{on}, operation_{std::move(operation)} {}

std::shared_ptr<const header> job_context::head_in(const std::string& project) const {
  return head_as(head->who, project);
}

std::shared_ptr<const header> job_context::head_as(const principal& who, const std::string& project) const {
  return std::make_shared<header>(header{.who = who, .project = project, .parent = id()});
}

void job_context::cancel() {
  stop.cancel();
  fibers_.wake_all();
}

response job_context::ask_untyped(role whom, letter request) {
  auto receiver = with.find(whom);
  if (!receiver) return {{}, caf::sec::request_receiver_down};
  awaited<response> reply;
  troupe::ask_untyped(fibers_.self, receiver, std::move(request), reply);
  return reply.get();
}

outcome<void> job_context::commit(batch change) {
  mark_cause(change, operation_);
  return ask<void>(role::store, propose{change});
}

outcome<void> job_context::commit_planned(const change_plan& plan) {
  return commit_planned_and_wait(with, [&](const snapshot& now) -> outcome<batch> {
    auto change = TRY(plan(now));
    mark_cause(change, operation_);
    return change;
  });
}

outcome<void> job_context::run(role whom, question<operation_record> request, on_cancel policy) {
  if (policy == on_cancel::cancel && is_cancelled()) return job_cancelled();
  return await(id_of(TRY(ask<operation_record>(whom, std::move(request)))), policy);
}

// An operation that cannot be cancelled any more refuses, which changes nothing.
outcome<void> job_context::await(const std::string& operation, on_cancel policy) {
  show("", ""); // an event, so that clients see the new child
  for (caf::actor operations;;) {
    with.ready->wait_until([&, failed = operations] {
      operations = with.find(role::operations);
      return operations && operations != failed;
    });
    awaited<outcome<operation_record>> end;
    troupe::ask<operation_record>(fibers_.self, operations, await_operation{operation}, end);
    if (policy == on_cancel::cancel && !wait([&] { return end.is_ready(); }))
      static_cast<void>(ask<void>(role::operations, cancel_operation{operation, head}));
    auto ended = end.get();
    if (ended || ended.error().code != fault::busy) return ended.and_then(outcome_of);
  }
}

outcome<void> job_context::run_at(member_id whom, member_request request, on_cancel policy) {
  if (policy == on_cancel::cancel && is_cancelled()) return job_cancelled();
  return await_at(whom, operation_in(TRY(call_member_and_wait(with, whom, std::move(request)))), policy);
}

outcome<void> job_context::await_at(member_id whom, const std::string& operation, on_cancel policy,
                                    bool across_restarts) {
  show("", "");
  auto request = await_request(operation);
  request.body = changed(request.body, [](request_builder asked) { asked.setRepliesFailure(true); });
  for (;; pause_for(member_restart_pause)) {
    awaited<outcome<member_reply>> end;
    call_member(with, whom, request, end);
    if (policy == on_cancel::cancel && !wait([&] { return end.is_ready(); }))
      call_member(with, whom, cancel_request(operation), [](const outcome<member_reply>&) {});
    auto reply = end.get();
    auto member = find_member(records(), whom);
    if (!reply && is_transient(reply.error()) && across_restarts && member && member->online) continue;
    return TRY(reply).read([](schema::MemberReply::Reader got) {
      return got.hasFailure() ? tl::unexpected{error_of(got.getFailure())} : outcome<void>{};
    });
  }
}

outcome<void> job_context::wait(const std::function<bool()>& is_ready) {
  fiber::current()->wait_until([&] { return is_cancelled() || is_ready(); });
  return is_cancelled() ? job_cancelled() : outcome<void>{};
}

outcome<void> job_context::delay(std::chrono::nanoseconds time) {
  return wait([is_over = fiber::current()->alarm(time)] { return *is_over; });
}

// `pause` 0: until the next notification.
outcome<void> job_context::repeat(std::chrono::seconds patience, std::chrono::milliseconds pause,
                                  const check& attempt) {
  constexpr std::chrono::milliseconds longest_pause{2000};
  if (is_cancelled()) return job_cancelled();
  for (auto is_late = fiber::current()->alarm(patience);; pause = std::min(2 * pause, longest_pause)) {
    auto seen = fibers_.wakes();
    auto done = attempt();
    if (done || !is_transient(done.error())) return done;
    if (*is_late) return fail(fault::timed_out, done.error().message);
    TRY(pause.count() > 0 ? delay(pause) : wait([&] { return *is_late || fibers_.wakes() != seen; }));
  }
}

outcome<void> job_context::until(std::chrono::seconds patience, const check& attempt) {
  return repeat(patience, {}, attempt);
}

outcome<void> job_context::retry(std::chrono::seconds patience, const check& attempt) {
  return repeat(patience, std::chrono::milliseconds{250}, attempt);
}

outcome<void> job_context::await_records(std::chrono::seconds patience, const std::function<bool()>& is_ready) {
  with.ready->commits.wait_until([&] { return is_cancelled() || is_ready(); }, patience);
  return is_cancelled() ? job_cancelled() : outcome<void>{};
}

std::vector<operation_record> children_of_job(const job_context& job) {
  std::vector<operation_record> out;
  auto records = job.records();
  for (auto& id : operations_of(records, children_of(job.id())))
    if (auto child = load<schema::Operation>(records, table::operations, id)) out.push_back(std::move(*child));
  return out;
}

} // namespace troupe
