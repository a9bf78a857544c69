#include "actors/jobs/backup_status.hpp"
#include "actors/jobs/backups.hpp"
#include "actors/jobs/drill.hpp"
#include "actors/jobs/former_members.hpp"
#include "actors/jobs/job_status.hpp"
#include "actors/jobs/jobs.hpp"
#include "actors/jobs/replication.hpp"
#include "actors/jobs/repository_state.hpp"
#include "actors/jobs/tenant_backups.hpp"
#include "actors/messaging/ask.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/operations/job_set.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/project_shares.hpp"
#include "messages/far_time.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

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
    replication_overdue{"Replication is overdue", severity::HIGH},
    prune_failed{"Pruning of backups failed", severity::MODERATE}, drill_failed{"Drill failed", severity::HIGH},
    data_unprotected{"Data has no backup or replica", severity::MODERATE};

struct job_action {
  std::string_view type, name, description;
  outcome<void> (*work)(job_run&);
  std::string_view fields; // of the request that apply to it
  // With these, it has a schedule and a result in the job's state.
  const char* schedule_key = nullptr;
  const warning_kind* failure = nullptr;

  bool needs_active_job() const { return name == "run" || name == "prune"; }
};
constexpr job_action job_actions[] = {
    {"backup_job", "run", "Running backup job", run_backups, "dry_run", "schedule", &backup_failed},
    {"backup_job", "verify", "Verifying backups", verify_backups, "dry_run", "verify.schedule", &verification_failed},
    {"backup_job", "prune", "Pruning backups", prune_backups, "dry_run", "prune.schedule", &prune_failed},
    {"backup_job", "drill", "Restoring for a drill", drill_backups, "instances keep", "drill.schedule", &drill_failed},
    {"backup_job", "end-drill", "Ending a drill", end_drill, ""},
    {"backup_job", "change-password", "Changing the repository's password", change_password, "password force"},
    {"replication_job", "run", "Running replication job", run_replication, "dry_run overwrite", "schedule",
     &replication_failed},
    {"replication_job", "failover", "Failing over to replicas", fail_over_replicas, "dry_run instances force"},
    {"replication_job", "drill", "Copying replicas for a drill", drill_replicas, "instances keep", "drill.schedule",
     &drill_failed},
    {"replication_job", "end-drill", "Ending a drill", end_drill, ""},
};

using job_work = std::function<outcome<void>(job_run&)>;

struct job_agenda {
  services& with;
  caf::event_based_actor* self;
  job_host& host;
  std::shared_ptr<job_set> running = {};
  std::map<job_context*, job_record> runs = {}; // also those without an operation
  std::map<std::string, int64_t> ended = {};    // by URL and action, in case its state could not be stored
  std::set<std::string> overdue = {}, exposed = {};
  bool is_postponed = false; // a due action waits for `may_schedule_jobs`
  uint64_t alarm = 0;
  std::optional<std::string> unprotected = {}; // the message of that warning
};
using job_agenda_ptr = std::shared_ptr<job_agenda>;

void review_jobs(const job_agenda_ptr& me);

outcome<void> run_for(const job_agenda_ptr& me, job_context& context, const job_record& job, const job_work& work) {
  constexpr int tenant_runs_max = 2; // restic holds the index of the whole repository in memory
  auto is_of_project = [&](const auto& other) {
    return is_tenant(other.first->head->who) && other.first->head->project == context.head->project;
  };
  if (is_tenant(context.head->who) && std::ranges::count_if(me->runs, is_of_project) >= tenant_runs_max)
    return fail(fault::busy, "The project is reading two backups already; try again later");
  job_run run{context, me->host, job};
  me->runs.emplace(&context, job);
  auto done = without_exceptions([&] { return work(run); });
  if (auto recorded = record_findings(run); !recorded)
    run.report({"The repository", "warning", "", "Its state was not stored: " + recorded.error().message});
  run.publish_items();
  me->runs.erase(&context);
  return done;
}

/// One action of a job is active at a time. A failover waits for the run that it has cancelled.
std::vector<job_set::active_job> active_actions(const job_agenda& me, const job_record& job) {
  std::vector<job_set::active_job> out;
  std::ranges::copy_if(me.running->active(), std::back_inserter(out), [&](auto& one) {
    return one.entity == job.entity() && !has_word("restore forget pin plan", one.kind.substr(one.kind.find('.') + 1));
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
  if (!is_tenant(head->who)) head->project = "default";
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
outcome<void> run_and_record(job_agenda& me, job_run& run, const job_action& action) {
  auto started_at = run.context.operation().read([](auto op) { return op.getCreatedAt(); });
  bool is_scheduled = run.context.head->who.protocol == "internal";
  auto retries = run.state().read([&](auto state) -> uint32_t {
    auto last = result_of_action(state, action.name);
    if (!is_scheduled || last.getRetryAt() == 0 ||
        scheduled_after(run.job, action.schedule_key, last.getEndedAt()) <= started_at / second_ns)
      return 0;
    run.series = text(last.getSeries());
    return last.getRetries() + 1;
  });
  auto done = without_exceptions([&]() -> outcome<void> {
    if (run.job.is_backup()) TRY(confirm_membership(run));
    return action.work(run);
  });
  bool repeats = !done && is_scheduled && action.name == "run" && !run.context.is_cancelled() &&
                 retries < parse_number<uint32_t>(run.setting("retries"));
  me.ended[run.job.url() + ' ' + std::string{action.name}] = now_ns();
  auto recorded = run.change_state([&](schema::JobState::Builder state) {
    auto result = result_of_action(state, action.name);
    result.setSeries(run.series);
    result.setRetries(retries);
    result.setRetryAt(repeats ? time_of_seconds(now_seconds() + 1 + (run.duration("retries.delay").count() << retries))
                              : 0);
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
  done ? resolve_warning(run.with, *action.failure, "", run.job.url())
       : raise_warning(run.with, *action.failure, "", run.job.url(), done.error().message);
  return done ? recorded : done;
}

job_operation operation_of_action(const job_agenda_ptr& me, const job_record& job, std::shared_ptr<const header> head,
                                  const job_action& action) {
  return {job, std::move(head), std::string{action.name}, std::string{action.description},
          [me, &action](job_run& run) { return run_and_record(*me, run, action); }};
}

// Runs, verifications and prunes go on, and a drill is cleared away. The other actions were not stored with their
// arguments.
outcome<void> resume_action(const job_agenda_ptr& me, job_context& context) {
  auto [kind, entity, begun] = context.operation().read([](auto op) {
    return std::tuple{text(op.getKind()), text(op.getEntity()), op.getCreatedAt()};
  });
  for (auto& action : job_actions) {
    if (kind != std::string{action.type} + '.' + std::string{action.name}) continue;
    if (action.failure == nullptr && action.name != "end-drill") break;
    static_cast<void>(context.delay(first_review_after)); // a cancelled action still records its end
    auto job = TRY(find_job(context.records(), action.type, entity.substr(entity.rfind('/') + 1)));
    if (action.name == "end-drill") return run_for(me, context, job, end_drill);
    if (action.name == "drill") TRY(run_for(me, context, job, end_drill));
    if (action.name == "drill" || job.created_at > begun || !runs_here(context.records(), job) ||
        (is_paused(job) && action.needs_active_job()))
      break;
    return run_for(me, context, job, operation_of_action(me, job, context.head, action).work);
  }
  return job_interrupted();
}

// ---- the schedule

void begin_scheduled(const job_agenda_ptr& me, const job_record& job, const job_action& action) {
  static constexpr std::chrono::seconds retry_after{10};
  begin_job_operation(me, operation_of_action(me, job, internal_header(), action), [me](const auto& begun) {
    if (!begun) send_later(me->self, retry_after, records_changed{});
  });
}

/// Starts what is due. Returns when to look at the job again, in seconds.
int64_t review_job(const job_agenda_ptr& me, const job_record& job, const job_state& state) {
  auto next = INT64_MAX;
  for (auto& action : job_actions) {
    if (action.type != job.kind->type || action.schedule_key == nullptr || is_paused(job)) continue;
    auto stored = state.read([&](auto s) { return result_of_action(s, action.name).getEndedAt(); });
    auto last = std::max(stored, me->ended[job.url() + ' ' + std::string{action.name}]);
    auto due = scheduled_after(job, action.schedule_key, last).value_or(INT64_MAX);
    if (auto retry_at = state.read([&](auto s) { return result_of_action(s, action.name).getRetryAt(); });
        retry_at > last && due != INT64_MAX)
      due = std::min(due, seconds_of_time(retry_at));
    if (due > now_seconds())
      next = std::min(next, due);
    else if (!may_schedule_jobs(me->with))
      me->is_postponed = true;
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
  for (auto* kind : {&backup_failed, &verification_failed, &backup_overdue, &replication_failed, &replication_overdue,
                     &prune_failed, &drill_failed})
    for (auto warnings = open_warnings(me->with.db.read(), *kind); auto& url : warnings)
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

// A server that protects nothing is not warned: its operator may have other means.
void warn_of_unprotected(job_agenda& me, const snapshot& records) {
  constexpr size_t named_max = 10;
  constexpr const char* url = "/1.0/backup-status";
  std::vector<std::string> names;
  if (backup_status_reader reader{records, internal_header()->who}; reader.has_protection())
    for (const auto& status : reader.own())
      status.read([&](auto s) {
        if (has_word("overdue damaged unavailable incomplete", view(s.getState())) ||
            (s.getState() == "unprotected" && s.getJobs().size() == 0))
          names.push_back(in_project(view(s.getProject()), view(s.getName())));
      });
  auto message = joined(std::span{names}.first(std::min(names.size(), named_max)), ", ");
  if (names.size() > named_max) message += " and " + std::to_string(names.size() - named_max) + " more";
  if (std::exchange(me.unprotected, message) == message) return;
  names.empty() ? resolve_warning(me.with, data_unprotected, "", url)
                : raise_warning(me.with, data_unprotected, "", url,
                                "No current and complete copy of " + message + "; see troupe backup status");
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
  review_former_members(me->with, records, me->exposed);
  if (me->running->active().empty()) warn_of_unprotected(*me, records);
  auto wait = std::chrono::nanoseconds{next * second_ns - now_ns()};
  resume again{[me, alarm = ++me->alarm] { alarm == me->alarm ? review_jobs(me) : void(); }};
  if (!urls.empty() || has_replica_reports(records)) send_later(me->self, wait, again);
}

void take_up_jobs(const job_agenda_ptr& me) {
  for (auto jobs = all_jobs(me->with.db.read()); auto& job : jobs)
    me->running->spawn(internal_header(), [me, job](job_context& context) {
      auto verifies = [](auto& one) { return one.kind.ends_with(".verify"); }; // which deletes them itself
      if (!is_true(get(job.config, "verify.boot")) || std::ranges::any_of(active_actions(*me, job), verifies)) return;
      if (auto done = run_for(me, context, job, delete_verifications); !done)
        log().warn("An instance of a backup verification is left: {}", done.error().message);
    });
  review_jobs(me);
}

void check_inherited_jobs(const job_agenda_ptr& me) {
  me->running->spawn(internal_header(), [me](job_context& context) {
    if (auto done = pause_inherited_jobs(context); !done)
      log().error("No job runs until a restart, because those of the former cluster were not paused: {}",
                  done.error().message);
    review_jobs(me);
  });
}

void note_standing(const job_agenda_ptr& me) {
  me->running->notify();
  if (std::exchange(me->is_postponed, false)) review_jobs(me);
}

// ---- requests

outcome<job_record> job_for(const job_agenda& me, const job_request_head& request,
                            std::string_view type = "backup_job") {
  if (request.head->plan)
    return fail(fault::unsupported, "The actions of jobs cannot be planned; use their field dry_run");
  TRY(check_job_offered(me.with.db.read(), *request.head, request.job));
  return find_job(me.with.db.read(), type, request.job);
}

outcome<const job_action*> requested_action(std::string_view type, schema::JobStatePost::Reader post) {
  std::vector<std::string> names;
  for (const auto& row : job_actions) {
    if (row.type != type || names.emplace_back(row.name) != view(post.getAction())) continue;
    for (auto [field, is_set] : {std::pair{"overwrite", post.getOverwrite()},
                                 {"instances", post.getInstances().size() > 0 && !post.getOverwrite()},
                                 {"force", post.getForce()},
                                 {"dry_run", post.getDryRun()},
                                 {"keep", post.getKeep()},
                                 {"password", post.getPassword().size() > 0}})
      if (is_set && !has_word(row.fields, field))
        return fail(fault::invalid,
                    std::string{"The field "} + field + " does not apply to the action " + names.back());
    return &row;
  }
  return fail(fault::invalid, "The action must be one of: " + joined(names, ", "));
}

outcome<void> run_requested(job_agenda& me, job_run& run, const job_action& action) {
  if (run.is_dry) return action.work(run);
  if (action.failure != nullptr) return run_and_record(me, run, action);
  if (action.name != "failover")
    return run.context.step({std::string{action.name}, std::string{action.description}},
                            [&] { return action.work(run); });
  for (auto& one : active_actions(me, run.job)) // a run may be waiting for the source that has died
    if (one.id != run.context.id()) me.running->cancel(one.id);
  TRY(run.context.wait([&] { return active_actions(me, run.job).size() == 1; }));
  return run.context.step({"instances", "Fail over the instances"}, [&] { return action.work(run); });
}

answers<operation_record> start_action(const job_agenda_ptr& me, const start_job_action& request) {
  auto job = job_for(*me, request, request.type);
  if (!job) return job.error();
  auto found = request.action.read([&](auto post) { return requested_action(request.type, post); });
  if (!found) return found.error();
  const auto& action = **found;
  bool is_dry = request.action.read([](auto post) { return post.getDryRun(); });
  if (!runs_here(me->with.db.read(), *job)) return error{fault::invalid, "The job does not run on this cluster member"};
  if (!is_dry && action.needs_active_job() && is_paused(*job))
    return error{fault::wrong_state, "The job is paused. Make sure that no other server runs it, and set paused=false"};
  if (!is_dry && std::ranges::any_of(active_actions(*me, *job), [&](auto& one) {
        return action.name != "failover" || one.kind.ends_with(".failover");
      }))
    return error{fault::busy, "The job is already running"};
  auto work = [me, &action, post = request.action, is_dry](job_run& run) {
    run.post = post;
    run.is_dry = is_dry;
    return run_requested(*me, run, action);
  };
  return answer_with_operation(me, {*job, request.head, std::string{is_dry ? "plan" : action.name},
                                    std::string{action.description} + (is_dry ? " (dry run)" : ""), work});
}

answers<operation_record> use_backup(const job_agenda_ptr& me, const use_stored_backup& request) {
  auto job = check_backup_id(request.id).and_then([&] { return job_for(*me, request); });
  if (!job) return job.error();
  auto begin = [&](const job_step& step, const char* description, const job_work& work) {
    return answer_with_operation(me, {*job, request.head, step.kind, description, [=](job_run& run) {
                                        run.is_dry = step.kind == "plan";
                                        return run.context.step(step, [&] { return work(run); });
                                      }});
  };
  auto restore = [request](job_run& run) { return restore_stored(run, request.id, *request.as); };
  if (request.as && request.as->read([](auto post) { return post.getDryRun(); }))
    return begin({"plan", "Plan the restore"}, "Restoring from a repository (dry run)", restore);
  if (request.as) return begin({"restore", "Restore the backup"}, "Restoring from a repository", restore);
  if (request.is_pinned)
    return begin({"pin", "Change the backup"}, "Pinning or unpinning a backup",
                 [request](job_run& run) { return pin_stored(run, request.id, *request.is_pinned); });
  return begin({"forget", "Delete the backup"}, "Deleting a backup from a repository",
               [id = request.id](job_run& run) { return delete_stored(run, id); });
}

reply_promise<void> store_replica_report(const job_agenda_ptr& me, const report_replicas& request) {
  return me->running->reply_with<void>(internal_header(), [me, request](job_context& context) -> outcome<void> {
    TRY(context.commit(TRY(plan_replica_report(request.report))));
    review_jobs(me);
    return {};
  });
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
  if (auto records = with.db.read(); !all_jobs(records).empty() || has_replica_reports(records))
    send_later(self, first_review_after, resume{[me] { take_up_jobs(me); }});
  if (may_have_inherited_jobs(with.db.read())) check_inherited_jobs(me);
  handlers own{
      [me](standing_changed) { note_standing(me); },
      [me](const records_changed&) { review_jobs(me); },
      [me](const start_job_action& request) { return start_action(me, request); },
      [me](const use_stored_backup& request) { return use_backup(me, request); },
      [me](const list_stored_backups& request) { return read_repository(me, request, list_stored); },
      [me](const list_stored_files& request) { return read_repository(me, request, list_stored_directory); },
      [me](const report_replicas& request) { return store_replica_report(me, request); },
      [me](const read_stored_file& request) { return read_repository(me, request, send_stored_file); },
  };
  return std::move(own).with(me->running->messages());
}

} // namespace troupe
