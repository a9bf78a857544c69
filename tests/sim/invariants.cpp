#include "tests/sim/invariants.hpp"

#include "actors/cloud/cloud_records.hpp"
#include "actors/instances/plans/instance_snapshot.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/pool_drivers.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/location.hpp"
#include "actors/records/move_records.hpp"
#include "actors/records/records.hpp"
#include "actors/records/trash_records.hpp"
#include "actors/records/volume_records.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/volume_snapshots.hpp"
#include "actors/store/database.hpp"
#include "persist/index_upkeep.hpp"
#include "persist/origins.hpp"
#include "tests/sim/ceph.hpp"
#include "tests/sim/client.hpp"
#include "tests/sim/event_invariants.hpp"
#include "tests/sim/faults.hpp"
#include "tests/sim/guests.hpp"
#include "tests/sim/setup.hpp"

#include <algorithm>

namespace troupe::sim {
namespace {

config_map contents_of(const host& at, table where) {
  config_map out;
  records_of(at).scan(where, "", [&](auto key, auto value) { return out.emplace(key, value).second; });
  return out;
}

host& host_named(const std::string& name) { return **std::ranges::find(hosts(), name, &host::name); }

std::vector<host*> remaining_members() {
  auto out = hosts();
  std::erase_if(out, [](auto* one) { return is_outside(*one); });
  return out;
}

/// An operation in the state `unknown` waits for the next change of its resource, or for a restart.
bool has_leftovers(const host& at) {
  auto records = records_of(at);
  return std::ranges::any_of(keys_of(records, table::journal), [&](auto& id) {
    return state_of(*load<schema::Operation>(records, table::operations, id)) == schema::Operation::State::UNKNOWN;
  });
}

/// Empty: the member has nothing left to do, and knows what the first one knows.
std::string unfinished_work(const host& at) {
  auto records = records_of(at);
  auto standing = at.running->with->cluster->now();
  if (standing.leader == 0 || !standing.current) return "no leader";
  for (auto& member : all_members(records)) {
    if (member.state == member_state::LEAVING || is_outside(host_named(member.name)))
      return member.name + " is leaving";
    if (!member.online || is_revoked(find_lease(records, member.id)))
      return member.name + " is offline or has no lease";
  }
  if (auto ids = running_operations(records); !ids.empty()) {
    auto record = *load<schema::Operation>(records, table::operations, ids.front());
    return "the operation " + record.read([](auto op) {
      auto out = text(op.getKind()) + ' ' + text(op.getId()) + ' ' + text(op.getErr());
      for (auto step : op.getSteps()) out += step.getProblem().size() > 0 ? "; " + text(step.getProblem()) : "";
      return out;
    });
  }
  if (auto moves = all_moves(records); !moves.empty()) return "the " + move_key(moves.front());
  if (counted_events(records) != counted_events(records_of(*hosts().front())))
    return "other events than the first member";
  for (auto where : {table::instances, table::snapshots, table::custom_volumes, table::profiles})
    if (contents_of(at, where) != contents_of(*hosts().front(), where)) return "other records than the first member";
  return chosen_scenario().has_cloud ? unfinished_cloud_work(at) : "";
}

// What the manual asks of an operator: a server that was admitted but has not joined is removed, and so is a member
// whose removal from the cloud has stopped half-way. Tokens are revoked.
void clear_up_membership() {
  auto &first = *hosts().front(), &last = *hosts().back();
  for (auto& id : running_operations(records_of(first)))
    if (load<schema::Operation>(records_of(first), table::operations, id)->read([](auto op) {
          return view(op.getKind()) == "cluster.token";
        }))
      call(first, {"DELETE", "/1.0/operations/" + id});
  auto member = member_named(records_of(first), last.name);
  if (member && member->state == member_state::JOINING && is_outside(last))
    call(first, {"DELETE", "/1.0/cluster/members/" + last.name + "?force=1"});
  if (member && cloud::find_assignment(records_of(first), member->id).value_or(cloud::assignment{}).released)
    static_cast<void>(call_to_end(first, {"POST", "/1.0/cloud", {{"action", "remove"}, {"member", last.name}}}));
}

void await_rest() {
  std::string problem;
  auto since = now();
  auto rests = [&] {
    for (auto* each : remaining_members()) {
      auto work = unfinished_work(*each);
      if (work.empty()) continue;
      problem = each->name + ": " + work;
      since = now();
    }
    return now() - since > 2s;
  };
  for (int round = 0; round < 12; ++round) {
    clear_up_membership();
    if (wait_until(rests, 10s)) return;
    for (auto* each : remaining_members()) {
      if (!has_leftovers(*each)) continue;
      crash_daemon(*each);
      start_daemon(*each);
    }
  }
  require(false, "The cluster stays busy: " + problem);
}

/// Empty: the stored status of each instance says what its guest does.
std::string wrong_status(const host& at) {
  const auto records = records_of(at);
  for (const auto& key : keys_of(records, table::instances)) {
    if (!own_instance(records, key)) continue;
    const auto status = load<schema::InstanceStatus>(records, table::statuses, key).value_or(status_record{}).view();
    const auto pid = at.find_process(key.substr(key.find('/') + 1));
    const auto state = pid == 0         ? instance_state::STOPPED
                       : is_frozen(pid) ? instance_state::FROZEN
                                        : instance_state::RUNNING;
    if (pid != 0 && status->getLeader() != init_of(at, at.processes.at(pid).name))
      return key + " on " + at.name + " has another init process than its status says";
    if (status->getState() != state || status->getMonitor() != pid)
      return key + " is " + std::string{words_of(state).word} + " on " + at.name + ", but its status says " +
             std::string{words_of(status->getState()).word} + " with process " + std::to_string(status->getMonitor());
  }
  return {};
}

// An automatic start may be under way.
void check_statuses(const host& at) {
  const bool agree = wait_until([&] { return wrong_status(at).empty(); }, 15s);
  require(agree, "The instance " + wrong_status(at));
}

/// Each instance takes a change, and afterwards no guest runs.
void stop_all_instances(host& at) {
  for (auto& key : keys_of(records_of(at), table::instances)) {
    if (!own_instance(records_of(at), key)) continue;
    auto name = key.substr(key.find('/') + 1);
    for (const auto* verb : {"start", "stop"}) {
      auto done = call_to_end(at, {"PUT", "/1.0/instances/" + name + "/state", {{"action", verb}, {"timeout", 30}}});
      if (!done && done.error().code != fault::wrong_state) // it runs already, or its member is evacuated
        require(false, "The instance " + name + " does not " + verb + ": " + done.error().message);
    }
  }
  for (auto& [pid, one] : at.processes)
    require(!is_guest(one), "The guest " + one.name + " runs unknown to the daemon of " + at.name);
}

void check_former_member(const host& former) {
  auto left = things_at(records_of(*hosts().front()), location_of_member(former.id));
  require(left.empty(), "Lost data: " + (left.empty() ? "" : left.front().second) + " was on " + former.name);
  // A request that was on its way may have reached it as a server on its own.
  auto records = records_of(former);
  auto is_own = [&](auto& name) { return !is_clustered(records) && records.get(table::instances, "default/" + name); };
  for (auto& [pid, one] : former.processes)
    require(one.name == fence_process || one.name.starts_with(init_prefix) || is_own(one.name),
            one.name + " runs on " + former.name + ", which has left");
}

/// Empty: there is none. An evacuation stops what it cannot move.
std::string stopped_kept_instance(const request_log& requests) {
  auto records = records_of(*hosts().front());
  auto keys = keys_of(records, table::instances, in_project("default", kept_prefix));
  for (const auto& one : requests)
    if (!one.must_run.empty() && one.told == request_record::result::succeeded)
      keys.push_back(in_project("default", one.must_run));
  for (auto& key : keys) {
    auto member = find_member(records, member_at(location_in(table::instances, *records.get(table::instances, key))));
    bool runs = host_named(member->name).find_process(key.substr(key.find('/') + 1)) != 0;
    if (!runs && member->state == member_state::ACTIVE) return key;
  }
  return {};
}

// A start that fails is reported and not repeated. An autostart pauses between its attempts.
void check_kept_instances_run(const request_log& requests) {
  auto& faults = faults_so_far().kinds;
  auto was_told = [](auto& one) { return one.answer.find("did not start") != std::string::npos; };
  if (faults.contains("failing drivers") || faults.contains("full disk") || std::ranges::any_of(requests, was_told))
    return;
  bool all_run = wait_until([&] { return stopped_kept_instance(requests).empty(); }, 15s);
  require(all_run, "The instance " + stopped_kept_instance(requests) + " does not run, although nobody has stopped it");
}

void check_extended_snapshots(const request_log& requests) {
  for (const auto& one : requests)
    if (one.verb == "extend-snapshot" && one.told == request_record::result::succeeded)
      require(call(*hosts().front(), {"GET", one.request.target}).is_success(),
              "Lost data: " + one.request.target + " has expired although it was extended");
}

} // namespace

void check_volumes(const host& at, const std::string& pool) {
  auto records = records_of(at);
  auto driver = at.running->with->pools->find(pool);
  auto found = driver->list().value();
  auto expect = [&](const std::string& volume) {
    require(std::erase(found, volume_named(volume)) == 1, "Lost data: " + at.name + " lacks " + pool + '/' + volume);
    return driver->use(volume_named(volume)).value();
  };
  each_own_instance(records, "", [&](const std::string&, schema::InstanceSpec::Reader spec) {
    if (view(spec.getPool()) != pool) return;
    require_last_write(spec.getId(), expect(instance_key(text(spec.getProject()), text(spec.getName()))));
    for (auto& taken : snapshots_of(records, view(spec.getProject()), view(spec.getName()))) expect(volume_of(taken));
  });
  for (auto& key : keys_of(records, table::custom_volumes))
    if (auto volume = own_volume(records, key); volume && place_of(*volume).pool == pool) {
      expect(place_of(*volume).volume(content_of(*volume)));
      for (const auto& taken : snapshots_of(records, place_of(*volume))) expect(volume_of(taken));
    }
  for (const auto& volume : volumes_in_trash(records, pool)) expect(volume);
  for (auto& left : found)
    require(false, "A volume leaks on " + at.name + ": " + pool + '/' + left.kind + '/' + left.name);
}

void check_final_state(const request_log& requests) {
  await_rest();
  note("the cluster is at rest");
  bool was_forced =
      is_outside(*hosts().back()) && std::ranges::count(requests, "force-member-out", &request_record::verb) > 0;
  if (is_outside(*hosts().back()) && !was_forced) check_former_member(*hosts().back());
  for (auto* each : std::span{hosts()}.first(3)) check_events(*each, requests, was_forced);
  for (auto* each : remaining_members())
    for (const auto* pool : {local_pool, shared_pool}) check_volumes(*each, pool);
  for (auto* each : remaining_members())
    require(index_corrections(record_index(), records_of(*each)).empty(),
            "The index of " + each->name + " differs from its records");
  if (!was_forced) check_kept_instances_run(requests);
  if (!was_forced) check_extended_snapshots(requests);
  for (auto* each : remaining_members()) check_statuses(*each);
  for (auto* each : remaining_members()) stop_all_instances(*each);
}

} // namespace troupe::sim
