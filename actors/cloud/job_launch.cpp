#include "actors/cloud/job_launch.hpp"

#include "actors/cloud/change_plan.hpp"
#include "actors/cloud/cloud_job.hpp"
#include "actors/cloud/cloud_view.hpp"
#include "actors/cloud/damage.hpp"
#include "actors/messaging/settle_store.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/versioned_ids.hpp"
#include "backends/cloud/ceph_services.hpp"
#include "messages/try.hpp"
#include "runtime/base/certificate.hpp"
#include "runtime/base/text.hpp"
#include "runtime/test_points.hpp"

namespace troupe::cloud {
namespace {

// Of table::counters. A job's own record is erased at its end, and so does not show that it has outdated a plan.
constexpr const char* last_job_key = "last cloud job";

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

outcome<void> store_spec(job_context& job, const planned_change& plan, const std::vector<condition>& no_other_job) {
  batch change{no_other_job, {put_record(plan.spec)}};
  change.conditions.push_back({table::cloud, spec_key, plan.former_spec});
  if (!plan.former_spec) change.writes.push_back(put_record(TRY(make_secrets())));
  if (change.writes.front().value == plan.former_spec) return {};
  auto done = job.commit(change);
  return done || done.error().code != fault::precondition
             ? done
             : fail(fault::busy, "The cloud has changed meanwhile; try again");
}

} // namespace

outcome<operation_record> begin_job(job_context& asked, job_set& jobs, cloud_host& host,
                                    const change_request& request) {
  if (!request.replaces.empty())
    return fail(fault::invalid, "Only a plan takes \"replaces\"; remove that member first");
  auto& with = host.with;
  std::vector no_other_job{unchanged(with.db.read(), table::counters, last_job_key),
                           unchanged(with.db.read(), table::cloud, job_key)};
  if (auto running = running_job(host)) {
    auto operation = load<schema::Operation>(with.db.read(), table::operations, running->operation);
    if (operation && is_same_request(*running, request)) return *operation;
    return fail(fault::busy, "The operation " + running->operation +
                                 " is changing the cloud; wait for it, or run \"troupe operation cancel " +
                                 running->operation + '"');
  }
  auto plan = TRY(asked.blocking([&] { return plan_change(host, request); }));
  if (!plan.found.problems.empty()) return fail(fault::invalid, joined(plan.found.problems, "; "));
  TRY(check_confirmed(*asked.head, plan.destroyed));
  TRY(store_spec(asked, plan, no_other_job));
  fails_at_point("cloud.init/accepted");
  if (!plan.founder_name.empty()) TRY(host.found_cluster(asked, plan.founder_name, plan.founder_address));
  fails_at_point("cloud.init/founded");
  // The reply waits for the record, by which a repeated request finds this operation.
  awaited<outcome<operation_record>> begun;
  auto run = [&host, record = plan.job, no_other_job, begun](job_context& job) mutable -> outcome<void> {
    record.operation = job.id();
    auto stored = job.commit({no_other_job, {put_record(record), {table::counters, last_job_key, job.id()}}});
    begun(job.operation());
    if (!stored && stored.error().code == fault::precondition)
      return fail(fault::busy, "Another member has started to change the cloud");
    return stored ? run_stored_job(host, job) : stored;
  };
  jobs.begin({.kind = "cloud." + request.action,
              .description = plan.description,
              .entity = "cloud",
              .head = without_demands(asked.head)},
             run, [begun](const outcome<operation_record>& operation) {
               if (!operation) begun(operation);
             });
  return begun.get();
}

// An operation without a record has either not begun, or was an undo that has erased the record with all others.
outcome<void> run_stored_job(cloud_host& host, job_context& job) {
  TRY(job.ask<void>(role::store, settle_store{}));
  auto record = find_job(job.records());
  if (!record || record->operation != job.id()) {
    bool is_undone =
        job.operation().read([](auto op) { return view(op.getKind()) == "cloud.undo"; }) && !find_spec(job.records());
    return is_undone ? outcome<void>{} : job_interrupted();
  }
  auto done = cloud_job{job, host, std::move(*record)}.run();
  auto erased = job.commit_planned([&](const snapshot& records) -> outcome<batch> {
    if (find_job(records).value_or(job_record{}).operation != job.id()) return batch{};
    return batch{{unchanged(records, table::cloud, job_key)}, {erase(table::cloud, job_key)}};
  });
  if (!erased) log().warn("The record of the cloud's job stays: {}", erased.error().message);
  if (done || done.error().code == fault::cancelled) return done;
  return tl::unexpected{with_advice(job.records(), done.error())};
}

} // namespace troupe::cloud
