#include "tests/sim/scripted_cases.hpp"

#include "actors/records/move_records.hpp"
#include "runtime/base/io.hpp"
#include "tests/sim/ceph.hpp"
#include "tests/sim/network.hpp"
#include "tests/sim/setup.hpp"

namespace troupe::sim {
namespace {

host& host_number(size_t number) { return *hosts().at(number - 1); }

void await_online(const host& whom, bool is_online) {
  auto has_state = [&] { return member_named(records_of(host_number(1)), whom.name)->online == is_online; };
  require(wait_until(has_state, 1min), whom.name + (is_online ? " stays offline" : " stays online"));
}

std::string begin_operation(host& at, const rest_call& request) {
  auto reply = call(at, request);
  require(reply.status == 202, request.target + " is refused: " + reply.error);
  return reply.metadata.at("id");
}

void replaced_removal_erases_no_disk() {
  auto &owner = host_number(1), &runner = host_number(3);
  auto disk = disks_of(owner).back();
  auto change = [&](const char* action) -> rest_call {
    json disks = json::array({{{"path", disk}}});
    return {"POST", "/1.0/cloud", {{"action", action}, {"member", owner.name}, {"disks", disks}}};
  };
  if (!has_osd(disk)) must_call(owner, change("add-disks"));
  auto label = read_whole_file(disk).value();
  auto removal = begin_operation(runner, change("remove-disks"));
  wait_for(3s);
  runner.running->paused_until = now() + 40s;
  await_online(runner, false);
  must_call(owner, change("add-disks"));
  auto ended = await_end(runner, removal);
  require(ended.value("/failure/code"_json_pointer, "") == "precondition", "The replaced removal has gone on");
  require(read_whole_file(disk) == label, "Lost data: " + disk + " was erased");
}

void acknowledged_start_survives_failover() {
  auto &first = host_number(1), &second = host_number(2), &lost = host_number(3);
  auto power = [](const char* action) -> rest_call {
    return {"PUT", "/1.0/instances/late/state", {{"action", action}, {"timeout", 30}}};
  };
  must_call(first, {"POST", "/1.0/instances?target=" + lost.name, empty_instance("late", shared_pool)});
  for (const auto* action : {"start", "stop"}) must_call(lost, power(action)); // a first start needs the quorum anyway
  wait_for(2s);
  for (auto* other : {&first, &second}) disconnect(lost, *other);
  auto start = begin_operation(lost, power("start"));
  wait_for(30s);
  for (auto* other : {&first, &second}) reconnect(lost, *other);
  bool has_succeeded = await_end(lost, start).at("status_code") == 200;
  bool runs = std::ranges::any_of(hosts(), [](auto* one) { return one->find_process("late") != 0; });
  require(runs == has_succeeded, "The result of a start disagrees with the instance's state after a failover");
}

// The failover chooses another member than `Target` for one of its values.
template <size_t Target>
void late_move_takes_nothing_after_failover() {
  auto &target = host_number(Target), &source = host_number(3);
  const std::string url = "/1.0/instances/moving";
  must_call(source, {"POST", "/1.0/instances?target=" + source.name, empty_instance("moving", shared_pool)});
  must_call(source, {"PUT", url + "/state", {{"action", "start"}}});
  source.at_point["instance.depart/instance.depart/begun"] = [&] { source.running->paused_until = now() + 30s; };
  auto move = begin_operation(source, {"POST", url + "?target=" + target.name, {{"migration", true}}});
  await_end(source, move);
  std::string location = must_call(target, {"GET", url}).at("location");
  for (auto* one : hosts())
    require((one->find_process("moving") != 0) == (one->name == location),
            "Two writers: it does not run on " + location);
  must_call(target, {"PUT", url + "/state", {{"action", "stop"}, {"timeout", 30}}});
  must_call(target, {"DELETE", url});
}

// A restore moves four instances at a time, so the last one waits long enough.
void restore_follows_a_rename() {
  auto &other = host_number(1), &member = host_number(3);
  const std::string instances = "/1.0/instances", state = "/1.0/cluster/members/" + member.name + "/state";
  for (int number = 1; number <= 20; ++number)
    must_call(member,
              {"POST", instances + "?target=" + member.name, empty_instance('e' + std::to_string(number), local_pool)});
  must_call(other, {"POST", instances + "?target=" + other.name, empty_instance("unrelated", local_pool)});
  must_call(member, {"POST", state, {{"action", "evacuate"}}});
  auto restore = begin_operation(member, {"POST", state, {{"action", "restore"}}});
  wait_until([] { return !all_moves(records_of(host_number(3))).empty(); }, 10s);
  must_call(other, {"POST", instances + "/e20", {{"name", "renamed"}}});
  must_call(other, {"POST", instances + "/unrelated", {{"name", "e20"}}});
  await_end(member, restore);
  auto location_of = [&](const char* path) {
    return must_call(member, {"GET", instances + path}).value("location", "");
  };
  require(location_of("/renamed") == member.name && location_of("/e20") == other.name,
          "A restore has moved a namesake");
}

// The copy exists on the source's member before it moves, and the rename races with that move.
void failed_copy_spares_what_was_renamed() {
  auto& source = host_number(3);
  must_call(source, {"POST", "/1.0/instances?target=" + source.name, empty_instance("original", local_pool)});
  json copy{{"name", "copy"}, {"source", {{"type", "copy"}, {"source", "original"}}}};
  for (int round = 0; round < 20; ++round) {
    auto job = begin_operation(source, {"POST", "/1.0/instances?target=m1", copy});
    while (!records_of(source).get(table::instances, "default/copy")) wait_for(100us);
    bool is_renamed = call_to_end(source, {"POST", "/1.0/instances/copy", {{"name", "adopted"}}}).has_value();
    auto ended = await_end(source, job);
    must_call(source, {"DELETE", is_renamed ? "/1.0/instances/adopted" : "/1.0/instances/copy"});
    if (ended.value("err", "").find("stays on the source's member") != std::string::npos) return;
  }
  require(false, "The rename of a copy never came before its move");
}

} // namespace

void run_scripted_cases() {
  for (auto* run : {replaced_removal_erases_no_disk, acknowledged_start_survives_failover,
                    late_move_takes_nothing_after_failover<1>, late_move_takes_nothing_after_failover<2>,
                    restore_follows_a_rename, failed_copy_spares_what_was_renamed}) {
    run();
    await_online(host_number(3), true);
    wait_for(10s); // for its lease
  }
}

} // namespace troupe::sim
