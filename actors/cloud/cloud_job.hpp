#pragma once

#include "actors/cloud/cloud_host.hpp"
#include "actors/cloud/cloud_records.hpp"
#include "actors/operations/job.hpp"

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
  /// Waits until these members run what their assignments say, but for disks that have failed. `services`: only these,
  /// separated by spaces; see CloudMemberStatus.
  outcome<void> await_members(const std::vector<member_id>& members, std::string_view services = {},
                              seconds patience = std::chrono::minutes{10}) const;
  /// Gives all services some time, and then goes on if those run.
  outcome<void> await_started(const std::vector<member_id>& members, std::string_view services) const;

  /// A request about the member, instance, pool or network `name`. `choose` sets the union.
  template <class Choose>
  outcome<member_reply> ask(member_id whom, const std::string& name, Choose choose,
                            const std::string& project = "default") const {
    return send(whom, request_about(context.head_in(project), name, [&](request_builder to) {
                  to.setMember(shown_location(records(), location_of_member(whom)));
                  choose(to);
                }));
  }
  /// Waits for the operation that `ask` has begun.
  outcome<void> finish(member_id whom, const outcome<member_reply>& begun) const;
  /// Runs an operation on this member.
  outcome<void> perform(role whom, question<operation_record> request) const;
  /// Waits until these members have what the records say of that pool or network; with an empty URL, of everything.
  outcome<void> catch_up(const std::vector<member_id>& members, const std::string& url) const;

  /// Runs the steps that are not done yet.
  outcome<void> run();

private:
  outcome<member_reply> send(member_id whom, member_request request) const;
  /// Shows why the step waits. A job that was replaced makes no further attempt.
  outcome<void> try_once(const std::function<outcome<void>()>& attempt) const;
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
cloud_steps reboot_steps(const snapshot& records, const job_record& job);
cloud_steps recovery_steps();
cloud_steps service_steps(const job_record& job);
cloud_steps pool_steps(const job_record& job);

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
/// One such check. Blocks.
outcome<void> check_may_stop(cloud_host& host, member_id member, bool control, bool disks);
/// fault::unavailable: a pool on Ceph is not available on that member.
outcome<void> check_ceph_pools(const cloud_job& job, member_id member);
/// Has Ceph serve its data without the members that are lost, from a single copy if need be.
outcome<void> serve_without_lost(const cloud_job& job);
/// The OSD pool of one of the cloud's storage pools, which may not exist yet.
outcome<std::string> osd_pool_of(const snapshot& records, const std::string& pool);

/// `action`: evacuate or restore.
outcome<void> change_member_state(const cloud_job& job, const member_facts& member, const char* action);
outcome<void> remove_member(const cloud_job& job, const member_facts& member, bool force);
outcome<void> patch_server(const cloud_job& job, const config_map& keys);
/// Does nothing while instances use the default profile.
outcome<void> edit_default_devices(const cloud_job& job, const std::function<void(device_map&)>& edit);

/// The devices of the default profile.
device_map default_devices(const cloud_spec& spec);
/// Launches a container on each of these members, has it write to its pool and reach its gateway, and deletes it.
outcome<void> run_test_instances(const cloud_job& job, const std::vector<member_id>& members);
outcome<void> delete_test_instances(const cloud_job& job);
bool is_test_instance(schema::InstanceSpec::Reader spec);

} // namespace troupe::cloud
