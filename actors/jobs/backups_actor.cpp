#include "actors/jobs/backups.hpp"
#include "actors/jobs/job_status.hpp"
#include "actors/jobs/jobs.hpp"
#include "actors/jobs/replication.hpp"
#include "actors/messaging/ask.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/operations/job_set.hpp"
#include "actors/operations/operation_record.hpp"
#include "messages/try.hpp"

#include <caf/event_based_actor.hpp>
#include <filesystem>

namespace troupe {
namespace {

constexpr std::chrono::seconds first_review_after{5}; // instances start first
constexpr int64_t review_seconds_max = 3600;          // the clock may be set

using severity = schema::Warning::Severity;
constexpr warning_kind backup_failed{"Backup failed", severity::HIGH},
    verification_failed{"Backup verification failed", severity::HIGH},
    backup_overdue{"Backup is overdue", severity::HIGH}, replication_failed{"Replication failed", severity::HIGH},
    replication_overdue{"Replication is overdue", severity::HIGH};

/// Work that has a schedule and a result in the job's state.
struct scheduled_action {
  std::string_view type, name, description;
  const char* schedule_key;
  outcome<void> (*work)(job_run&);
  const warning_kind& failure;

  bool verifies() const { return name == "verify"; }
};
constexpr scheduled_action scheduled_actions[] = {
    {"backup_job", "run", "Running backup job", "schedule", run_backups, backup_failed},
    {"backup_job", "verify", "Verifying backups", "verify.schedule", verify_backups, verification_failed},
    {"replication_job", "run", "Running replication job", "schedule", run_replication, replication_failed},
};

using job_work = std::function<outcome<void>(job_run&)>;

struct job_agenda {
  services& with;
  caf::event_based_actor* self;
  job_host& host;
  std::shared_ptr<job_set> running = {};
  std::map<job_context*, job_record> runs = {}; // also those without an operation
  std::map<std::string, int64_t> ended = {};    // by URL and action, in case its state could not be stored
  std::set<std::string> overdue = {};
  uint64_t alarm = 0;
};
using job_agenda_ptr = std::shared_ptr<job_agenda>;

void review_jobs(const job_agenda_ptr& me);

outcome<void> run_for(const job_agenda_ptr& me, job_context& context, const job_record& job, const job_work& work) {
  job_run run{context, me->host, job};
  me->runs.emplace(&context, job);
  auto done = without_exceptions([&] { return work(run); });
  me->runs.erase(&context);
  return done;
}

/// One run, verification or failover of a job is active at a time. A failover waits for the run that it has cancelled.
std::vector<job_set::active_job> active_actions(const job_agenda& me, const job_record& job) {
  std::vector<job_set::active_job> out;
  std::ranges::copy_if(me.running->active(), std::back_inserter(out), [&](auto& one) {
    return one.entity == job.entity() && has_word("run verify failover", one.kind.substr(one.kind.find('.') + 1));
  });
  return out;
}

struct job_operation {
  job_record job;
  std::shared_ptr<const header> head;
  std::string verb, description;
  job_work work;
};

void begin_job_operation(const job_agenda_ptr& me, const job_operation& what, job_set::on_begun begun) {
  auto head = std::make_shared<header>(*what.head);
  head->project = "default";
  begin_live live{.kind = std::string{what.job.kind->type} + '.' + what.verb,
                  .description = what.description,
                  .entity = what.job.entity(),
                  .head = head,
                  .resources = {{std::string{what.job.kind->table}, {what.job.url()}}}};
  me->running->begin(
      live, [me, what](job_context& context) { return run_for(me, context, what.job, what.work); }, std::move(begun));
}

operation_promise answer_with_operation(const job_agenda_ptr& me, const job_operation& what) {
  operation_promise promise = promise_of(me->self);
  begin_job_operation(me, what, [promise](const outcome<operation_record>& record) { answer(promise, record); });
  return promise;
}

/// Runs the action, and records its result in the state, an event and a warning.
outcome<void> run_and_record(job_agenda& me, job_run& run, const scheduled_action& action) {
  auto started_at = run.context.operation().read([](auto op) { return op.getCreatedAt(); });
  auto done = without_exceptions([&] { return action.work(run); });
  me.ended[run.job.url() + ' ' + std::string{action.name}] = now_ns();
  auto recorded = run.change_state([&](schema::JobState::Builder state) {
    auto result = action.verifies() ? state.getVerify() : state.getRun();
    result.setEndedAt(now_ns());
    if (done) result.setSucceededAt(started_at);
    result.setError(done ? "" : done.error().message);
    result.setOperation(run.context.id());
  });
  if (!recorded && recorded.error().code == fault::not_found) return done;
  auto prefix = run.job.kind->event_prefix();
  config_map context{{"action", std::string{action.name}}, {"operation", run.context.id()}};
  if (!done) context["error"] = done.error().message;
  auto event = lifecycle_event(*run.head_in(""), prefix, run.job.name, prefix + (done ? "-succeeded" : "-failed"),
                               run.job.url(), context);
  if (auto told = run.context.commit({{}, {}, {event}}); recorded) recorded = told;
  if (!done && run.context.is_cancelled() && done.error().code == fault::cancelled) return done;
  done ? resolve_warning(run.with, action.failure, "", run.job.url())
       : raise_warning(run.with, action.failure, "", run.job.url(), done.error().message);
  return done ? recorded : done;
}

job_operation operation_of_action(const job_agenda_ptr& me, const job_record& job, std::shared_ptr<const header> head,
                                  const scheduled_action& action) {
  return {job, std::move(head), std::string{action.name}, std::string{action.description},
          [me, &action](job_run& run) { return run_and_record(*me, run, action); }};
}

// Runs and verifications go on. The other actions were not stored with their arguments.
outcome<void> resume_action(const job_agenda_ptr& me, job_context& context) {
  auto [kind, entity, begun] = context.operation().read([](auto op) {
    return std::tuple{text(op.getKind()), text(op.getEntity()), op.getCreatedAt()};
  });
  for (auto& action : scheduled_actions) {
    if (kind != std::string{action.type} + '.' + std::string{action.name}) continue;
    static_cast<void>(context.delay(first_review_after)); // a cancelled action still records its end
    auto job = TRY(find_job(context.records(), action.type, entity.substr(entity.rfind('/') + 1)));
    if (job.created_at > begun || !runs_here(context.records(), job) || (is_paused(job) && !action.verifies())) break;
    return run_for(me, context, job, operation_of_action(me, job, context.head, action).work);
  }
  return job_interrupted();
}

// ---- the schedule

void begin_scheduled(const job_agenda_ptr& me, const job_record& job, const scheduled_action& action) {
  static constexpr std::chrono::seconds retry_after{10};
  begin_job_operation(me, operation_of_action(me, job, internal_header(), action), [me](const auto& begun) {
    if (!begun) send_later(me->self, retry_after, records_changed{});
  });
}

/// Starts what is due. Returns when to look at the job again, in seconds.
int64_t review_job(const job_agenda_ptr& me, const job_record& job, const job_state& state) {
  auto next = INT64_MAX;
  for (auto& action : scheduled_actions) {
    if (action.type != job.kind->type || is_paused(job)) continue;
    auto stored = state.read([&](auto s) { return (action.verifies() ? s.getVerify() : s.getRun()).getEndedAt(); });
    auto last = std::max(stored, me->ended[job.url() + ' ' + std::string{action.name}]);
    auto due = scheduled_after(job, action.schedule_key, last).value_or(INT64_MAX);
    if (due > now_seconds())
      next = std::min(next, due);
    else if (active_actions(*me, job).empty())
      begin_scheduled(me, job, action);
  }
  auto late = overdue_at(job, state).value_or(INT64_MAX);
  auto& warning = job.is_backup() ? backup_overdue : replication_overdue;
  if (late > now_seconds()) {
    me->overdue.erase(job.url());
    resolve_warning(me->with, warning, "", job.url());
    return std::min(next, late);
  }
  auto last = state.read([](auto s) { return s.getRun().getSucceededAt(); });
  if (me->overdue.insert(job.url()).second)
    raise_warning(me->with, warning, "", job.url(),
                  is_paused(job) ? "The job is paused"
                  : last == 0    ? "The job has never succeeded"
                                 : "The job last succeeded at " + to_rfc3339(last / second_ns * second_ns));
  return next;
}

/// Of jobs that have been deleted, or have gone to another member.
void clear_up_after_jobs(const job_agenda_ptr& me, const std::set<std::string>& urls) {
  for (auto& [context, job] : me->runs)
    if (!find_job(me->with.db.read(), job.kind->type, job.name)) context->cancel();
  for (auto* kind : {&backup_failed, &verification_failed, &backup_overdue, &replication_failed, &replication_overdue})
    for (auto& url : open_warnings(me->with.db.read(), *kind))
      if (!urls.contains(url)) resolve_warning(me->with, *kind, "", url);
  std::erase_if(me->overdue, [&](auto& url) { return !urls.contains(url); });
  std::erase_if(me->ended, [&](auto& entry) { return !urls.contains(entry.first.substr(0, entry.first.find(' '))); });
  if (!me->runs.empty() || access(backup_cache_of(me->with).c_str(), F_OK) != 0) return;
  static_cast<void>(me->with.long_work->submit([&with = me->with] {
    std::error_code ignored;
    for (auto& cache : std::filesystem::directory_iterator{backup_cache_of(with), ignored})
      if (!find_job(with.db.read(), "backup_job", cache.path().filename())) std::filesystem::remove_all(cache, ignored);
  }));
}

void review_jobs(const job_agenda_ptr& me) {
  if (*me->with.is_stopping) return;
  auto records = me->with.db.read();
  auto next = now_seconds() + review_seconds_max;
  std::set<std::string> urls;
  for (auto& job : all_jobs(records)) {
    if (!runs_here(records, job)) continue;
    urls.insert(job.url());
    next = std::min(next, review_job(me, job, stored_job_state(records, job, own_member(records))));
  }
  clear_up_after_jobs(me, urls);
  auto wait = std::chrono::nanoseconds{next * second_ns - now_ns()};
  resume again{[me, alarm = ++me->alarm] { alarm == me->alarm ? review_jobs(me) : void(); }};
  if (!urls.empty()) send_later(me->self, wait, again);
}

void take_up_jobs(const job_agenda_ptr& me) {
  for (auto& job : all_jobs(me->with.db.read()))
    me->running->spawn(internal_header(), [me, job](job_context& context) {
      auto verifies = [](auto& one) { return one.kind.ends_with(".verify"); }; // which deletes them itself
      if (!is_true(get(job.config, "verify.boot")) || std::ranges::any_of(active_actions(*me, job), verifies)) return;
      if (auto done = run_for(me, context, job, delete_verifications); !done)
        log().warn("An instance of a backup verification is left: {}", done.error().message);
    });
  review_jobs(me);
}

// ---- requests

outcome<job_record> job_for(const job_agenda& me, const job_request_head& request,
                            std::string_view type = "backup_job") {
  if (request.head->plan) return fail(fault::unsupported, "The actions of jobs cannot be planned");
  return find_job(me.with.db.read(), type, request.job);
}

answers<operation_record> start_action(const job_agenda_ptr& me, const start_job_action& request) {
  auto job = job_for(*me, request, request.type);
  if (!job) return job.error();
  auto name = request.action.read([](auto post) { return text(post.getAction()); });
  auto* action =
      std::ranges::find_if(scheduled_actions, [&](auto& row) { return row.type == request.type && row.name == name; });
  bool fails_over = name == "failover" && !job->is_backup();
  if (action == std::end(scheduled_actions) && !fails_over)
    return error{fault::invalid,
                 job->is_backup() ? "The action must be run or verify" : "The action must be run or failover"};
  if (!fails_over && request.action.read([](auto post) { return post.getForce() || post.getInstances().size() > 0; }))
    return error{fault::invalid, "The fields instances and force apply only to a failover"};
  if (!runs_here(me->with.db.read(), *job)) return error{fault::invalid, "The job does not run on this cluster member"};
  if (name == "run" && is_paused(*job))
    return error{fault::wrong_state, "The job is paused. Make sure that no other server runs it, and set paused=false"};
  auto others = active_actions(*me, *job);
  if (std::ranges::any_of(others, [&](auto& one) { return !fails_over || !one.kind.ends_with(".run"); }))
    return error{fault::busy, "The job is already running"};
  if (!fails_over) return answer_with_operation(me, operation_of_action(me, *job, request.head, *action));
  auto fail_over = [me, post = request.action](job_run& run) -> outcome<void> {
    for (auto& one : active_actions(*me, run.job)) // a run may be waiting for the source that has died
      if (one.id != run.context.id()) me->running->cancel(one.id);
    TRY(run.context.wait([&] { return active_actions(*me, run.job).size() == 1; }));
    return run.context.step({"instances", "Fail over the instances"}, [&] { return fail_over_replicas(run, post); });
  };
  return answer_with_operation(me, {*job, request.head, name, "Failing over to replicas", fail_over});
}

answers<operation_record> use_backup(const job_agenda_ptr& me, const use_stored_backup& request) {
  auto job = check_backup_id(request.id).and_then([&] { return job_for(*me, request); });
  if (!job) return job.error();
  auto work = [id = request.id, as = request.as](job_run& run) {
    if (as) return run.context.step({"restore", "Restore the backup"}, [&] { return restore_stored(run, id, *as); });
    return run.context.step({"forget", "Delete the backup"}, [&] { return in_repository(run, delete_backup, id); });
  };
  return answer_with_operation(me, {*job, request.head, request.as ? "restore" : "forget",
                                    request.as ? "Restoring from a repository" : "Deleting a backup from a repository",
                                    work});
}

/// Work without an operation, which gives its answer to `reply` and may go on afterwards.
template <class Request, class Reply = typename Request::reply_type>
answers<Reply> read_repository(const job_agenda_ptr& me, const Request& request,
                               outcome<void> (*work)(job_run&, const Request&,
                                                     const std::function<void(Reply)>& reply)) {
  auto job = job_for(*me, request);
  if (!job) return job.error();
  reply_promise<Reply> promise = promise_of(me->self);
  me->running->spawn(request.head, [=](job_context& context) {
    auto done = run_for(me, context, *job, [&](job_run& run) {
      return work(run, request, [&](const Reply& value) { promise.deliver(value); });
    });
    if (done) return;
    promise.pending() ? promise.deliver(done.error())
                      : log().warn("A download from a backup failed: {}", done.error().message);
  });
  return promise;
}

} // namespace

caf::behavior backups_actor(caf::event_based_actor* self, services& with, job_host& host) {
  auto me = std::make_shared<job_agenda>(job_agenda{with, self, host});
  me->running = job_set::make(self, with, role::backups, std::bind_front(resume_action, me), [me] { review_jobs(me); });
  if (!all_jobs(with.db.read()).empty()) send_later(self, first_review_after, resume{[me] { take_up_jobs(me); }});
  handlers own{
      [me](standing_changed) { me->running->notify(); },
      [me](const records_changed&) { review_jobs(me); },
      [me](const start_job_action& request) { return start_action(me, request); },
      [me](const use_stored_backup& request) { return use_backup(me, request); },
      [me](const list_stored_backups& request) { return read_repository(me, request, list_stored); },
      [me](const read_stored_file& request) { return read_repository(me, request, send_stored_file); },
  };
  return std::move(own).with(me->running->messages());
}

} // namespace troupe
