#include "actors/jobs/backups.hpp"
#include "actors/jobs/job_status.hpp"
#include "actors/jobs/jobs.hpp"
#include "actors/jobs/replication.hpp"
#include "actors/messaging/ask.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/operations/operation_record.hpp"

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
using run_ptr = std::shared_ptr<job_run>;

struct running_action {
  std::string verb;
  std::function<void()> next = {}; // waits for its end
};

struct job_agenda {
  services& with;
  caf::event_based_actor* self;
  job_host& host;
  std::set<run_ptr> runs = {};
  std::map<std::string, running_action> busy = {}; // by the job's URL
  std::map<std::string, int64_t> ended = {};       // by URL and action, in case its state could not be stored
  std::set<std::string> overdue = {};
  uint64_t alarm = 0;
};
using job_agenda_ptr = std::shared_ptr<job_agenda>;

void review_jobs(const job_agenda_ptr& me);

// The source of a replication, and restic, may answer with JSON of another shape.
outcome<void> guarded_work(const job_work& work, job_run& run) try {
  return work(run);
} catch (const std::exception& problem) {
  return fail(fault::backend_failed, std::string{"An answer could not be read: "} + problem.what());
}

void run_on_thread(const job_agenda_ptr& me, const run_ptr& run, const job_work& work,
                   const std::function<void(const outcome<void>&)>& then) {
  me->runs.insert(run);
  on_thread_of(
      me->host.threads, me->self, [run, work] { return guarded_work(work, *run); },
      [me, run, then](const outcome<void>& done) {
        me->runs.erase(run);
        then(done);
      });
}

struct job_operation {
  job_record job;
  std::shared_ptr<const header> head;
  std::string verb, description;
  job_work work;
  std::function<void(const outcome<operation_record>&)> begun = [](auto&) {};
  std::function<void()> ended = [] {}; // also if it has not begun
};

void begin_job_operation(const job_agenda_ptr& me, const job_operation& what) {
  auto head = std::make_shared<header>(*what.head);
  head->project = "default";
  begin_live live{schema::Operation::Class::TASK,
                  handle_of(me->self),
                  std::string{what.job.kind->type} + '.' + what.verb,
                  what.description,
                  what.job.entity(),
                  head,
                  {{std::string{what.job.kind->table}, {what.job.url()}}}};
  ask<operation_record>(
      me->self, me->with.find(role::operations), live, [me, what](const outcome<operation_record>& record) {
        what.begun(record);
        if (!record) return what.ended();
        auto within = std::make_shared<header>(header{what.head->who});
        within->parent = id_of(*record);
        auto run = std::make_shared<job_run>(me->with, me->host, what.job, within);
        run_on_thread(me, run, what.work, [me, run, ended = what.ended](const outcome<void>& done) {
          send(me->self, me->with.find(role::operations),
               finish_live{run->head->parent, done.has_value(), done ? error{} : done.error(), run->metadata});
          ended();
        });
      });
}

/// Runs the action, and records its result in the state, an event and a warning.
outcome<void> run_and_record(job_run& run, const scheduled_action& action) {
  auto started_at = now_ns();
  auto done = guarded_work(action.work, run);
  if (run.is_abandoned()) return done;
  auto recorded = run.change_state([&](schema::JobState::Builder state) {
    auto result = action.verifies() ? state.getVerify() : state.getRun();
    result.setEndedAt(now_ns());
    if (done) result.setSucceededAt(started_at);
    result.setError(done ? "" : done.error().message);
    result.setOperation(run.head->parent);
  });
  if (!recorded && recorded.error().code == fault::not_found) return done;
  auto prefix = run.job.kind->event_prefix();
  config_map context{{"action", std::string{action.name}}, {"operation", run.head->parent}};
  if (!done) context["error"] = done.error().message;
  auto event = lifecycle_event(*run.head_in(""), prefix, run.job.name, prefix + (done ? "-succeeded" : "-failed"),
                               run.job.url(), context);
  post(run.with.find(role::store), propose{batch{{}, {}, {event}}});
  done ? resolve_warning(run.with, action.failure, "", run.job.url())
       : raise_warning(run.with, action.failure, "", run.job.url(), done.error().message);
  return done ? recorded : done;
}

/// One action of a job runs at a time.
void begin_exclusively(const job_agenda_ptr& me, job_operation what) {
  auto url = what.job.url();
  me->busy[url] = {what.verb};
  what.ended = [me, url, key = url + ' ' + what.verb] {
    me->ended[key] = now_ns();
    auto next = std::move(me->busy.extract(url).mapped().next);
    next ? next() : review_jobs(me);
  };
  begin_job_operation(me, what);
}

job_operation operation_of_action(const job_record& job, std::shared_ptr<const header> head,
                                  const scheduled_action& action) {
  return {job, std::move(head), std::string{action.name}, std::string{action.description},
          [&action](job_run& run) { return run_and_record(run, action); }};
}

void cancel_runs(const job_agenda& me, const std::function<bool(const job_run&)>& is_meant) {
  for (auto& run : me.runs)
    if (is_meant(*run)) run->cancel();
}

// ---- the schedule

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
    else if (!me->busy.contains(job.url()))
      begin_exclusively(me, operation_of_action(job, internal_header(), action));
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
  cancel_runs(*me, [&](const job_run& run) { return !find_job(me->with.db.read(), run.job.kind->type, run.job.name); });
  for (auto* kind : {&backup_failed, &verification_failed, &backup_overdue, &replication_failed, &replication_overdue})
    for (auto& url : open_warnings(me->with.db.read(), *kind))
      if (!urls.contains(url)) resolve_warning(me->with, *kind, "", url);
  std::erase_if(me->overdue, [&](auto& url) { return !urls.contains(url); });
  std::erase_if(me->ended, [&](auto& entry) { return !urls.contains(entry.first.substr(0, entry.first.find(' '))); });
  if (!me->runs.empty() || access(backup_cache_of(me->with).c_str(), F_OK) != 0) return;
  static_cast<void>(me->host.threads.submit([&with = me->with] {
    std::error_code ignored;
    for (auto& cache : std::filesystem::directory_iterator{backup_cache_of(with), ignored})
      if (!find_job(with.db.read(), "backup_job", cache.path().filename())) std::filesystem::remove_all(cache, ignored);
  }));
}

void review_jobs(const job_agenda_ptr& me) {
  if (me->host.is_stopping) return;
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
  for (auto& job : all_jobs(me->with.db.read())) {
    if (!is_true(get(job.config, "verify.boot")) || !me->busy.emplace(job.url(), running_action{"verify"}).second)
      continue;
    run_on_thread(me, std::make_shared<job_run>(me->with, me->host, job, internal_header()), delete_verifications,
                  [me, url = job.url()](const outcome<void>& done) {
                    if (!done) log().warn("An instance of a backup verification is left: {}", done.error().message);
                    me->busy.erase(url);
                    review_jobs(me);
                  });
  }
  review_jobs(me);
}

// ---- requests

outcome<job_record> job_for(const job_agenda& me, const job_request_head& request,
                            std::string_view type = "backup_job") {
  if (request.head->plan || !request.head->request_id.empty())
    return fail(fault::unsupported, "The actions of jobs support neither plans nor an Idempotency-Key");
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
  auto running = me->busy.find(job->url());
  if (running != me->busy.end() && (!fails_over || running->second.verb != "run" || running->second.next))
    return error{fault::busy, "The job is already running"};
  auto what = fails_over
                  ? job_operation{*job, request.head, name, "Failing over to replicas",
                                  [post = request.action](job_run& run) { return fail_over_replicas(run, post); }}
                  : operation_of_action(*job, request.head, *action);
  auto promise = promise_of(me->self);
  what.begun = [promise](const outcome<operation_record>& record) { answer(promise, record); };
  if (running == me->busy.end()) {
    begin_exclusively(me, what);
  } else { // a run may be waiting for the source that has died
    running->second.next = [me, what] { begin_exclusively(me, what); };
    cancel_runs(*me, [&](const job_run& run) { return run.job.url() == job->url(); });
  }
  return promise;
}

answers<operation_record> use_backup(const job_agenda_ptr& me, const use_stored_backup& request) {
  auto job = check_backup_id(request.id).and_then([&] { return job_for(*me, request); });
  if (!job) return job.error();
  auto work = [id = request.id, as = request.as](job_run& run) {
    return as ? restore_stored(run, id, *as) : delete_backup(repository_of(run), id, run.stop);
  };
  auto promise = promise_of(me->self);
  begin_job_operation(me, {*job, request.head, request.as ? "restore" : "forget",
                           request.as ? "Restoring from a repository" : "Deleting a backup from a repository", work,
                           [promise](const outcome<operation_record>& record) { answer(promise, record); }});
  return promise;
}

/// Work without an operation, which gives its answer to `reply` and may go on afterwards.
template <class Request, class Reply = typename Request::reply_type>
answers<Reply> read_repository(const job_agenda_ptr& me, const Request& request,
                               outcome<void> (*work)(job_run&, const Request&,
                                                     const std::function<void(Reply)>& reply)) {
  auto job = job_for(*me, request);
  if (!job) return job.error();
  reply_promise<Reply> promise = promise_of(me->self);
  auto has_replied = std::make_shared<bool>();
  auto reply = [back = handle_of(me->self), promise, has_replied](Reply value) {
    post(back, resume{[=] {
           *has_replied = true;
           promise.deliver(value);
         }});
  };
  run_on_thread(
      me, std::make_shared<job_run>(me->with, me->host, *job, request.head),
      [work, request, reply](job_run& run) { return work(run, request, reply); },
      [promise, has_replied](const outcome<void>& done) {
        if (done) return;
        *has_replied ? log().warn("A download from a backup failed: {}", done.error().message)
                     : promise.deliver(done.error());
      });
  return promise;
}

} // namespace

handlers job_scheduling(caf::event_based_actor* self, services& with, job_host& host) {
  auto me = std::make_shared<job_agenda>(job_agenda{with, self, host});
  self->attach_functor([me] {
    for (auto& run : me->runs) run->abandon();
    me->busy.clear();
  });
  if (!all_jobs(with.db.read()).empty()) send_later(self, first_review_after, resume{[me] { take_up_jobs(me); }});
  return handlers{
      [me](const records_changed&) { review_jobs(me); },
      [me](const start_job_action& request) { return start_action(me, request); },
      [me](const use_stored_backup& request) { return use_backup(me, request); },
      [me](const list_stored_backups& request) { return read_repository(me, request, list_stored); },
      [me](const read_stored_file& request) { return read_repository(me, request, send_stored_file); },
      [me](const operation_ended& over) { // it was cancelled, if it still runs
        cancel_runs(*me, [&](const job_run& run) { return run.head->parent == over.id(); });
      },
      [](const resume& back) { back.run(); },
  };
}

} // namespace troupe
