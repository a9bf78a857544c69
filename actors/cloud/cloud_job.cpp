#include "actors/cloud/cloud_job.hpp"

#include "actors/cloud/coordinator.hpp"
#include "actors/cloud/damage.hpp"
#include "actors/daemon/server.hpp"
#include "actors/operations/operations.hpp"
#include "actors/resources/resources.hpp"
#include "messages/config_key.hpp"
#include "messages/profile.capnp.h"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe::cloud {
namespace {

using namespace std::chrono_literals;

constexpr auto step_patience = 120s; // for a member that restarts, or an election
constexpr auto services_patience = 600s;

bool may_pass(const outcome<void>& done) {
  return !done && (done.error().code == fault::unavailable || done.error().code == fault::busy);
}

// A child that a restart has rolled back reports fault::cancelled, which must not pass for the job's cancellation.
outcome<void> result_of_child(const cloud_job& job, const outcome<void>& done) {
  if (!done && job.context.is_cancelled()) return job_cancelled();
  return !done && done.error().code == fault::cancelled ? fail(fault::busy, done.error().message) : done;
}

outcome<void> check_applied(const snapshot& records, member_id id, std::string_view services) {
  auto member = find_assignment(records, id);
  if (!member) return {};
  auto status = status_of(records, id);
  auto name = name_of(records, *member);
  if (status.revision != member->revision) return not_yet("Waiting for " + name);
  if (status.problem.empty() || status.lacks_only_disks) return {};
  auto problem = services.empty() || status.services.empty() ? status.problem : "";
  for (const auto& [service, its] : status.services)
    if (has_word(services, service)) problem = its;
  if (problem.empty()) return {};
  return fail(status.is_fatal && problem == status.problem ? fault::invalid : fault::unavailable,
              name + ": " + problem);
}

bool keeps_control_quorum(const snapshot& records, member_id without) {
  size_t voters = 0, running = 0;
  for (auto& one : control_facts_of(records, all_assignments(records))) {
    voters += one.role != control_role::none;
    running += one.role == control_role::active && one.is == presence::available && one.id != without;
  }
  return 2 * running > voters;
}

} // namespace

outcome<void> cloud_job::edit(const std::function<void(cloud_edit&)>& change) const {
  return edit_cloud(host.with, *head, change);
}

outcome<void> cloud_job::assign(const std::vector<member_id>& members,
                                const std::function<void(assignment&)>& change) const {
  TRY(edit([&](cloud_edit& cloud) {
    for (auto id : members)
      if (auto* member = cloud.find(id)) change(*member);
  }));
  return await_members(members);
}

void cloud_job::show(const std::string& detail) const {
  auto text = detail.empty() ? title_ : title_ + ": " + detail;
  if (std::exchange(shown_, text) != text) context.show("cloud_progress", text);
}

outcome<void> cloud_job::try_once(const std::function<outcome<void>()>& attempt) const {
  // An undo erases its own record together with the cloud.
  if (records().get(table::cloud, spec_key)) TRY(check_is_current_job(records(), record.operation));
  auto done = attempt();
  if (may_pass(done)) show(done.error().message);
  return done;
}

outcome<void> cloud_job::await(seconds patience, const std::function<outcome<void>(const snapshot&)>& check) const {
  return context.until(patience, [&] { return try_once([&] { return check(records()); }); });
}

outcome<void> cloud_job::retry(seconds patience, const std::function<outcome<void>()>& attempt) const {
  return context.retry(patience, [&] { return try_once(attempt); });
}

outcome<void> cloud_job::await_members(const std::vector<member_id>& members, std::string_view services,
                                       seconds patience) const {
  return await(patience, [&](const snapshot& now) {
    outcome<void> first;
    for (auto id : members)
      if (auto done = check_applied(now, id, services); !done && (first || !may_pass(done))) first = done;
    return first;
  });
}

outcome<void> cloud_job::await_started(const std::vector<member_id>& members, std::string_view services) const {
  constexpr auto start_patience = 60s;
  return await_members(members, {}, start_patience) ? outcome<void>{} : await_members(members, services);
}

outcome<member_reply> cloud_job::send(member_id whom, member_request request) const {
  awaited<outcome<member_reply>> reply;
  call_member(host.with, whom, std::move(request), reply);
  TRY(context.wait([&] { return reply.is_ready(); }));
  return reply.get();
}

outcome<void> cloud_job::finish(member_id whom, const outcome<member_reply>& begun) const {
  return result_of_child(*this, context.await_at(whom, operation_in(TRY(begun)), on_cancel::cancel));
}

outcome<void> cloud_job::perform(role whom, question<operation_record> request) const {
  return result_of_child(*this, context.run(whom, std::move(request), on_cancel::cancel));
}

outcome<void> cloud_job::catch_up(const std::vector<member_id>& members, const std::string& url) const {
  auto request = member_wide_request(head, [&](request_builder to) { to.setCatchUp(url); });
  std::vector<awaited<outcome<member_reply>>> replies(members.size());
  for (size_t i = 0; i < members.size(); ++i) call_member(host.with, members[i], request, replies[i]);
  TRY(context.wait([&] { return std::ranges::all_of(replies, [](auto& one) { return one.is_ready(); }); }));
  for (size_t i = 0; i < members.size(); ++i)
    if (auto done = replies[i].get(); !done)
      return fail(done.error().code,
                  shown_location(records(), location_of_member(members[i])) + ": " + done.error().message);
  return {};
}

outcome<void> cloud_job::run() {
  auto note_progress = [&](const snapshot& now) -> outcome<batch> {
    TRY(check_is_current_job(now, record.operation));
    return batch{{unchanged(now, table::cloud, job_key)}, {put_record(record)}};
  };
  auto steps = steps_of(records(), spec(), record);
  for (auto& step : steps) context.plan({{step.id, step.title}});
  for (size_t number = 0; auto& step : steps) {
    title_ = '[' + std::to_string(++number) + '/' + std::to_string(steps.size()) + "] " + step.title;
    if (std::ranges::count(record.done, step.id) > 0) {
      context.skip({step.id, step.title});
      continue;
    }
    TRY(retry(step_patience, [&] { return context.commit_planned(note_progress); }));
    show({});
    auto done =
        context.step({step.id, step.title}, [&] { return retry(step_patience, [&] { return step.run(*this); }); });
    if (!done)
      return done.error().code == fault::cancelled ? done
                                                   : fail(done.error().code, step.title + ": " + done.error().message);
    record.done.push_back(step.id);
  }
  return {};
}

cloud_steps steps_of(const snapshot& records, const cloud_spec& spec, const job_record& job) {
  auto& action = job.request.action;
  if (action == "init" || action == "add") return setup_steps(spec, job);
  if (action == "undo") return undo_steps();
  if (action == "remove") return removal_steps(job);
  if (action == "reboot") return reboot_steps(records, job);
  if (action == "recover") return recovery_steps();
  if (action == "add-service") return service_steps(job);
  if (action == "set-pool") return pool_steps(job);
  if (action.ends_with("-disks") || action == "replace-disk") return disk_steps(job);
  if (action.ends_with("-maintenance")) return maintenance_steps(job);
  if (action == "upgrade") return upgrade_steps(records, job);
  return action == "shutdown" ? shutdown_steps() : start_steps();
}

std::vector<member_id> online_members(const snapshot& records) {
  std::vector<member_id> out;
  for (auto& member : all_members(records))
    if (is_online(records, member.id) && records.get(table::cloud, assignment_key(member.id))) out.push_back(member.id);
  return out;
}

// A failed evacuation is not repeated, because it would restart its instances each time.
outcome<void> change_member_state(const cloud_job& job, const member_facts& member, const char* action) {
  auto begun = TRY(job.ask(member.id, member.name, [&](auto to) { to.initChangeMemberState().setAction(action); }));
  auto done = job.finish(member.id, begun);
  return may_pass(done) ? fail(fault::backend_failed, done.error().message) : done;
}

outcome<void> remove_member(const cloud_job& job, const member_facts& member, bool force) {
  return job.ask(job.self(), member.name, [&](auto to) { to.setRemoveMember(force); }).map([](auto&&) {});
}

outcome<void> patch_server(const cloud_job& job, const config_map& keys) {
  return job.perform(role::server, change_server_config{job.head, keys, true});
}

outcome<void> edit_default_devices(const cloud_job& job, const std::function<void(device_map&)>& edit) {
  if (!users_of_profile(job.records(), "default", "default").empty()) return {};
  auto now = load<schema::ProfileSpec>(job.records(), table::profiles, in_project("default", "default"));
  if (!now) return fail(fault::not_found, "The default profile does not exist");
  auto put = message<schema::ProfilePut>::make([&](schema::ProfilePut::Builder next) {
    now->read([&](schema::ProfileSpec::Reader profile) {
      auto devices = to_map(profile.getDevices());
      edit(devices);
      fill(next.initDevices(count(devices)), devices);
      next.setConfig(profile.getConfig());
      next.setDescription(profile.getDescription());
    });
  });
  return job.perform(role::resources, resource_request("profile", change_verb::UPDATE, {"default"}, put, job.head));
}

outcome<void> await_coordinator(const cloud_job& job) {
  return job.await(services_patience, [](const snapshot& records) -> outcome<void> {
    auto spec = find_spec(records).value_or(cloud_spec{});
    auto members = all_assignments(records);
    auto is_changing = [](auto& one) {
      return one.control != control_role::none && one.control != control_role::active;
    };
    if (spec.has_control() && is_in_service(spec, members) &&
        (std::ranges::any_of(members, is_changing) || next_control_change(control_facts_of(records, members))))
      return not_yet("Moving the monitors and database servers");
    if (spec.has_ceph && wanted_layout(records, spec, members) != ceph_layout{spec.crush_type, spec.replicas})
      return not_yet("Changing how Ceph spreads its copies");
    return {};
  });
}

outcome<void> check_may_stop(cloud_host& host, member_id member, bool control, bool disks) {
  auto& db = host.with.db;
  auto own = find_assignment(db.read(), member).value_or(assignment{});
  if (control && own.control != control_role::none) {
    if (!keeps_control_quorum(db.read(), member))
      return not_yet(std::string{"The monitors and database servers would lose their quorum"} +
                     (all_assignments(db.read()).size() < control_members_wanted
                          ? R"(; run "troupe cloud add", or use --force)"
                          : ""));
    if (find_spec(db.read()).value_or(cloud_spec{}).has_ceph) TRY(host.ceph.check_may_stop(own.service_name));
  }
  std::vector<int> osds;
  for (auto status = status_of(db.read(), member); const auto& osd : status.osds)
    if (osd.number >= 0) osds.push_back(osd.number);
  return disks && !osds.empty() ? host.ceph.check_may_stop(osds) : outcome<void>{};
}

// The member before may need long to catch up.
outcome<void> await_may_stop(const cloud_job& job, member_id member, bool control, bool disks) {
  return job.retry(member == job.record.members.front() ? step_patience : 3600s, [&] {
    return job.context.blocking([&] { return check_may_stop(job.host, member, control, disks); });
  });
}

outcome<void> check_ceph_pools(const cloud_job& job, member_id member) {
  auto reply = TRY(job.ask(member, {}, [](request_builder to) { to.setUnavailablePools(); }));
  for (auto& name : reply.read([](auto got) { return to_vector(got.getPools()); }))
    if (auto pool = load<schema::PoolSpec>(job.records(), table::pools, name);
        pool && pool->read([](auto spec) { return view(spec.getDriver()).starts_with("ceph"); }))
      return not_yet("The pool " + name + " is not available yet");
  return {};
}

} // namespace troupe::cloud
