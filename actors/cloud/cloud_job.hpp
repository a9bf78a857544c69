#pragma once

#include "actors/cloud/cloud_host.hpp"
#include "actors/cloud/cloud_records.hpp"
#include "actors/operations/job.hpp"

#include <nlohmann/json.hpp>

namespace troupe::cloud {

/// One operation that changes the cloud. Its waits fail with fault::cancelled when it is cancelled.
class cloud_job {
public:
  using seconds = std::chrono::seconds;

  cloud_job(job_context& in, cloud_host& on, job_record what) : context{in}, host{on}, record{std::move(what)} {}

  job_context& context;
  cloud_host& host;
  job_record record;
  const std::shared_ptr<const header> head = context.head_in("default");

  snapshot records() const { return host.with.db.read(); }
  member_id self() const { return own_member(records()); }
  /// As it is now; empty if there is none.
  cloud_spec spec() const { return find_spec(records()).value_or(cloud_spec{}); }
  outcome<void> edit(const std::function<void(cloud_edit&)>& change) const;
  /// Calls `work(ceph_admin&)` on a blocking thread.
  template <class Work>
  auto in_ceph(Work work) const {
    return context.blocking([&] { return work(host.ceph); });
  }
  /// Changes the assignments of these members, and waits until they have applied them.
  outcome<void> assign(const std::vector<member_id>& members, const std::function<void(assignment&)>& change) const;

  /// Repeats `check` after each change of the cloud's or the members' records, while it fails with fault::unavailable
  /// or fault::busy. fault::timed_out carries its last message.
  outcome<void> await(seconds patience, const std::function<outcome<void>(const snapshot&)>& check) const;
  /// The same at intervals, for what reports no changes, such as Ceph.
  outcome<void> retry(seconds patience, const std::function<outcome<void>()>& attempt) const;
  /// Waits until these members run what their assignments say.
  outcome<void> await_members(const std::vector<member_id>& members) const;

  /// A REST request to a member, with the validation that clients get. An operation that it begins is returned.
  outcome<nlohmann::json> begin(member_id whom, std::string method, std::string target,
                                const nlohmann::json& body = {}) const;
  /// Waits for what `begin` has returned, and returns the final operation.
  outcome<nlohmann::json> finish(member_id whom, const nlohmann::json& begun) const;
  outcome<nlohmann::json> call(member_id whom, std::string method, std::string target,
                               const nlohmann::json& body = {}) const;
  /// The same for a reply that does not matter.
  outcome<void> change(member_id whom, std::string method, std::string target, const nlohmann::json& body = {}) const;

  /// Runs the steps that are not done yet.
  outcome<void> run();

private:
  /// Shows why the step waits.
  outcome<void> shown(outcome<void> attempt) const;
  void show(const std::string& detail) const;

  std::string title_; // of the step that runs
  mutable std::string shown_;
};

/// Every step is idempotent. One that fails with fault::unavailable or fault::busy is repeated for a while.
struct cloud_step {
  std::string id; // stored in the job's record, and the name of its fault point
  std::string title;
  std::function<outcome<void>(const cloud_job&)> run;
};
using cloud_steps = std::vector<cloud_step>;

/// These depend only on what does not change while the job runs.
cloud_steps steps_of(const snapshot& records, const cloud_spec& spec, const job_record& job);

cloud_steps setup_steps(const cloud_spec& spec, const job_record& job);
cloud_steps undo_steps();
cloud_steps removal_steps(const job_record& job);
cloud_steps disk_steps(const job_record& job);
cloud_steps maintenance_steps(const job_record& job);
cloud_steps upgrade_steps(const snapshot& records, const job_record& job);
cloud_steps shutdown_steps();
cloud_steps start_steps();

// ---- for several kinds of jobs

/// For what moves data, or waits for a person.
inline constexpr std::chrono::hours long_patience{24 * 7};

inline tl::unexpected<error> not_yet(std::string what) { return fail(fault::unavailable, std::move(what)); }
/// The members with an assignment that are online.
std::vector<member_id> online_members(const snapshot& records);
/// Waits until the control role and Ceph's layout no longer change.
outcome<void> await_coordinator(const cloud_job& job);
/// Waits until Ceph and OVN can do without those services of that member.
outcome<void> await_may_stop(const cloud_job& job, member_id member, bool control, bool disks);

/// The devices of the default profile.
device_map default_devices(const cloud_spec& spec);
/// Launches a container on each of these members, has it write to its pool and reach its gateway, and deletes it.
outcome<void> run_test_instances(const cloud_job& job, const std::vector<member_id>& members);
outcome<void> delete_test_instances(const cloud_job& job);
bool is_test_instance(schema::InstanceSpec::Reader spec);

} // namespace troupe::cloud
