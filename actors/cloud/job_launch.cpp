#include "actors/cloud/job_launch.hpp"

#include "actors/cloud/change_plan.hpp"
#include "actors/cloud/cloud_job.hpp"
#include "actors/cloud/cloud_view.hpp"
#include "actors/messaging/settle_store.hpp"
#include "actors/operations/operation_record.hpp"
#include "backends/cloud/ceph_services.hpp"
#include "messages/try.hpp"
#include "runtime/base/certificate.hpp"
#include "runtime/base/text.hpp"
#include "runtime/fault_points.hpp"

namespace troupe::cloud {
namespace {

// Root on one member is root on all, so one key pair serves all OVN's servers and clients. Nothing renews it.
outcome<cloud_secrets> make_secrets() {
  constexpr long day = 24L * 3600, century = 36525 * day;
  auto pair = TRY(make_self_signed({.common_name = "troupe-cloud",
                                    .organization = {},
                                    .usage = "serverAuth,clientAuth",
                                    .alternative_names = {},
                                    .valid_from = -day,
                                    .valid_until = century}));
  return cloud_secrets{make_ceph_key(), make_ceph_key(), pair.certificate, pair.key};
}

std::shared_ptr<const header> header_of_job(const header& asked, const std::string& operation) {
  auto head = std::make_shared<header>(header{asked.who});
  head->who.level = trust::full;
  head->parent = operation;
  return head;
}

void end_job(cloud_host& host, const std::string& operation, const outcome<void>& how) {
  if (host.is_stopping) return; // the next daemon resumes it
  auto forgotten = commit_and_wait(host.with, [&](const snapshot& records) -> outcome<batch> {
    if (find_job(records).value_or(job_record{}).operation != operation) return batch{};
    return batch{{unchanged(records, table::cloud, job_key)}, {erase(table::cloud, job_key)}};
  });
  if (!forgotten) log().warn("The record of the cloud's job stays: {}", forgotten.error().message);
  post(host.with.find(role::operations), finish_live{operation, how});
}

// An operation without a record has either not begun, or was an undo that has erased the record with all others.
outcome<void> run_job(cloud_host& host, const operation_record& operation, const header& asked,
                      std::shared_ptr<std::atomic<bool>> cancelled) {
  auto id = id_of(operation);
  // A cancellation that came before the job had its entry is in the operation's record.
  ask_and_wait(host.with.system, host.with.find(role::store), settle_store{});
  if (auto now = load<schema::Operation>(host.with.db.read(), table::operations, id);
      now && state_of(*now) == schema::Operation::State::CANCELLING)
    *cancelled = true;
  auto record = find_job(host.with.db.read());
  if (record && record->operation == id)
    return cloud_job{host, std::move(*record), header_of_job(asked, id), std::move(cancelled)}.run();
  if (operation.read([](auto op) { return view(op.getKind()) == "cloud.undo"; }) && !find_spec(host.with.db.read()))
    return {};
  return fail(fault::cancelled, "The daemon was restarted; repeat the command");
}

/// `host.request_mutex` is held. The entry in `host.jobs` stays, so that a job that has ended is not resumed.
void start_thread(cloud_host& host, const operation_record& operation, const header& asked) {
  auto cancelled = std::make_shared<std::atomic<bool>>();
  {
    std::lock_guard lock{host.jobs_mutex};
    if (!host.jobs.emplace(id_of(operation), cancelled).second) return;
  }
  auto work = [&host, operation, asked, cancelled] {
    outcome<void> done;
    try {
      done = run_job(host, operation, asked, cancelled);
    } catch (const std::exception& broken) { // a reply of Ceph or of a member that has another form
      done = fail(fault::internal, broken.what());
    }
    end_job(host, id_of(operation), done);
  };
  if (!host.threads.submit(work))
    end_job(host, id_of(operation), fail(fault::busy, "The server is overloaded; try again"));
}

outcome<void> store_spec(cloud_host& host, const planned_change& plan, const condition& job_unchanged) {
  batch change{{{table::cloud, spec_key, plan.former_spec}, job_unchanged}, {put_record(plan.spec)}};
  if (!plan.former_spec) change.writes.push_back(put_record(TRY(make_secrets())));
  if (change.writes.front().value == plan.former_spec) return {};
  auto done = read_answer<void>(ask_and_wait(host.with.system, host.with.find(role::store), propose{change}));
  return done || done.error().code != fault::precondition
             ? done
             : fail(fault::busy, "The cloud has changed meanwhile; try again");
}

void reach_fault_point(const services& with, const char* moment) {
  if (with.faults) with.faults->reach(std::string{"cloud.init/"} + moment);
}

} // namespace

outcome<operation_record> begin_job(cloud_host& host, const change_request& request, const header& head) {
  if (!request.replaces.empty())
    return fail(fault::invalid, "Only a plan takes \"replaces\"; remove that member first");
  std::lock_guard lock{host.request_mutex};
  auto& with = host.with;
  auto job_unchanged = unchanged(with.db.read(), table::cloud, job_key);
  if (auto running = running_job(host)) {
    auto operation = load<schema::Operation>(with.db.read(), table::operations, running->operation);
    if (operation && is_same_request(*running, request)) return *operation;
    return fail(fault::busy,
                "The operation " + running->operation + " is changing the cloud; wait for it, or cancel it");
  }
  auto plan = TRY(plan_change(host, request));
  if (!plan.found.problems.empty()) return fail(fault::invalid, joined(plan.found.problems, "; "));
  TRY(store_spec(host, plan, job_unchanged));
  reach_fault_point(with, "accepted");
  if (!plan.founder_name.empty())
    TRY(host.found_cluster(std::make_shared<header>(head), plan.founder_name, plan.founder_address));
  reach_fault_point(with, "founded");
  begin_live live{.type = schema::Operation::Class::TASK,
                  .kind = "cloud." + request.action,
                  .description = plan.description,
                  .entity = "cloud",
                  .head = std::make_shared<header>(head)};
  auto operation = TRY(read_answer<operation_record>(ask_and_wait(with.system, with.find(role::operations), live)));
  plan.job.operation = id_of(operation);
  auto stored = read_answer<void>(
      ask_and_wait(with.system, with.find(role::store), propose{{{job_unchanged}, {put_record(plan.job)}}}));
  if (!stored && stored.error().code == fault::precondition)
    stored = fail(fault::busy, "Another member has started to change the cloud");
  stored ? start_thread(host, operation, head) : end_job(host, plan.job.operation, stored);
  return operation;
}

void resume_jobs(cloud_host& host) {
  std::lock_guard lock{host.request_mutex};
  std::vector<operation_record> found;
  auto unfinished = keys_of(host.with.db.read(), table::journal);
  for (auto& id : unfinished)
    if (auto record = load<schema::Operation>(host.with.db.read(), table::operations, id);
        record && is_cloud_job(*record))
      found.push_back(*record);
  for (auto& operation : found) {
    header asked;
    operation.read([&](schema::Operation::Reader op) {
      asked.who.username = text(op.getOwner().getUsername());
      asked.who.address = text(op.getOwner().getAddress());
    });
    start_thread(host, operation, asked);
  }
}

void cancel_job(cloud_host& host, const std::string& operation) {
  std::lock_guard lock{host.jobs_mutex};
  if (auto job = host.jobs.find(operation); job != host.jobs.end()) *job->second = true;
  host.signal->raise();
}

} // namespace troupe::cloud
