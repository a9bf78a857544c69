#include "tests/sim/faults.hpp"

#include "actors/messaging/actor_directory.hpp"
#include "actors/records/records.hpp"
#include "runtime/test_points.hpp"
#include "tests/sim/network.hpp"

#include <caf/send.hpp>
#include <set>

namespace troupe::sim {
namespace {

/// Some outlast a lease, and some only the fence, which closes before the failover begins.
void wait_for_repair() {
  wait_for(any_of<duration>({random_time(3s), random_time(3s), 7s + random_time(3s), 10s + random_time(8s)}));
}

void crash(host& on) {
  on.crashes_in_write = one_in(3);
  on.points_until_crash = one_in(2) ? 1 + random_below(10) : 0;
  if (on.crashes_in_write || on.points_until_crash > 0) wait_until([&] { return !on.running; }, 2s);
  crash_daemon(on);
  wait_for_repair();
  start_daemon(on);
}

void power_cut(host& on) {
  on.cut_power();
  wait_for_repair();
  start_daemon(on);
}

void partition(host& on) {
  auto others = hosts();
  std::erase(others, &on);
  if (one_in(3)) others = {any_of(others)};
  for (auto* other : others) disconnect(on, *other);
  wait_for_repair();
  for (auto* other : others) reconnect(on, *other);
}

void pause_daemon(host& on) {
  auto time = random_time(one_in(3) ? 18s : 3s);
  on.running->paused_until = now() + time;
  wait_for(time);
}

void skew_clock(host& on) { on.clock_skew = random_time(2h) - 1h; }

template <bool host::*Fault>
void for_a_while(host& on) {
  on.*Fault = true;
  wait_for_repair();
  on.*Fault = false;
}

void kill(host& on, const std::shared_ptr<actor_info>& victim) {
  schedule(on.running, {}, [&on, victim] {
    note("the actor " + victim->id + " is killed");
    ++on.actor_kills;
    caf::anon_send_exit(victim->address, caf::exit_reason::kill);
  });
}

void kill_one_actor(host& on, const std::string& id_prefix) {
  auto all = on.running->with->actors->all();
  std::erase_if(all,
                [&](auto& one) { return one->id == "root" || one->id == "parts" || !one->id.starts_with(id_prefix); });
  if (!all.empty()) kill(on, any_of(all));
}

/// Waits until the actor of an operation waits for a commit, which no fault point does. Null: none has by that time.
std::shared_ptr<actor_info> await_committing_operation(const host& on, duration until) {
  const auto is_to_store = [](const auto& request) { return request.second.receiver->id == "store"; };
  for (; on.running && now() < until; wait_for(random_time(2ms)))
    for (const auto& actor : on.running->with->actors->all())
      if (actor->id.starts_with("operation/") && std::ranges::any_of(actor->requests, is_to_store)) return actor;
  return nullptr;
}

void kill_committing_operations(host& on) {
  for (const auto until = now() + 3s; const auto victim = await_committing_operation(on, until);
       wait_for(random_time(500ms)))
    kill(on, victim);
}

// The commit may be in the cluster's log by then, and reach the next daemon after its recovery has begun.
void crash_in_commit(host& on) {
  const auto point = std::string{one_in(3) ? "instance.create" : "instance.start"} + "/committing";
  on.at_point[point] = [] {};
  for (const auto until = now() + 5s; on.at_point.contains(point) && now() < until;) wait_for(1ms);
  on.at_point.erase(point);
  wait_for(random_time(3ms));
  crash_daemon(on);
  wait_for_repair();
  start_daemon(on);
}

// At a fault point, a commit or a step is under way. The wait keeps the restarts within the supervisors' budget.
void kill_actor(host& on) {
  if (one_in(2)) {
    on.points_until_kill = 1 + random_below(10);
    wait_until([&] { return on.points_until_kill == 0; }, 2s);
    on.points_until_kill = 0;
  } else {
    kill_one_actor(on, any_of<std::string>({"", "instance", "operation", "moves", "pool"}));
  }
  wait_for(4s);
}

// Every other seed crashes a daemon at one of these, in turn. Random crashes would leave some out.
constexpr const char* move_points[] = {"instance.depart/accepted",
                                       "instance.depart/instance.depart/begun",
                                       "instance.depart/instance.depart/acted",
                                       "instance.depart/committed",
                                       "instance.arrive/accepted",
                                       "instance.arrive/instance.receive/acted",
                                       "instance.arrive/committing",
                                       "instance.arrive/committed",
                                       "instance.arrive/instance.settle/acted"};
std::string armed_point;
std::set<host*> affected_hosts;

/// Returns whether the count has just reached 0.
bool count_down(uint64_t& count) {
  if (count == 0) return false;
  --count;
  return count == 0;
}

void crash_at_point(const std::string& point) {
  auto& on = current_host();
  if (auto scripted = on.at_point.extract(point)) scripted.mapped()();
  if (count_down(on.points_until_kill)) kill_one_actor(on, "operation");
  bool is_armed = point == armed_point && affected_hosts.insert(&on).second;
  if (!is_armed && !count_down(on.points_until_crash)) return;
  note("the daemon is at the point " + point);
  faults_so_far().crash_points.push_back(point);
  faults_so_far().kinds.insert("crash");
  if (is_armed)
    start_fiber(nullptr, [&on] {
      wait_for_repair();
      start_daemon(on);
      affected_hosts.erase(&on);
    });
  if (is_armed) armed_point.clear();
  crash_daemon(on);
}

struct fault_kind {
  const char* name;
  void (*run)(host&);
};

} // namespace

fault_history& faults_so_far() {
  static fault_history history;
  return history;
}

void inject_faults(duration until, uint64_t seed) {
  if (seed % 2 == 0) armed_point = move_points[seed / 2 % std::size(move_points)];
  std::vector<fault_kind> kinds{{"crash", crash},
                                {"power cut", power_cut},
                                {"partition", partition},
                                {"pause", pause_daemon},
                                {"clock skew", skew_clock},
                                {"full disk", for_a_while<&host::is_disk_full>},
                                {"failing drivers", for_a_while<&host::drivers_fail>},
                                {"killed actor", kill_actor},
                                {"killed operations", kill_committing_operations},
                                {"crash in a commit", crash_in_commit}};
  std::erase_if(kinds, [is_quiet = one_in(10)](auto&) { return is_quiet || one_in(2); });
  auto& affected = affected_hosts;
  for (wait_for(2s); now() < until; wait_for(random_time(4s))) {
    auto* on = any_of(hosts());
    if (kinds.empty() || (!affected.empty() && !one_in(4)) || !affected.insert(on).second) continue;
    start_fiber(nullptr, [on, kind = any_of(kinds)] {
      // Most operations are short, so a fault at a random time would rarely meet one.
      auto has_work = [on] { return !keys_of(on->running->with->db.read(), table::journal).empty(); };
      for (auto limit = now() + 2s; now() < limit && !has_work();) wait_for(10ms);
      wait_for(random_time(one_in(2) ? 20ms : 500ms));
      note("fault on " + on->name + ": " + kind.name);
      faults_so_far().kinds.insert(kind.name);
      kind.run(*on);
      note("end of the fault on " + on->name);
      affected_hosts.erase(on);
    });
  }
  armed_point.clear();
  require(wait_until([&] { return affected.empty(); }, 5min), "A daemon does not start");
}

} // namespace troupe::sim

// ---- runtime/test_points.cpp

bool troupe::has_fault_points() { return true; }
void troupe::jitter(unsigned, std::chrono::microseconds) {}

bool troupe::fails_at_point(const std::string& point) {
  if (!sim::current_process()->has_crashed) sim::crash_at_point(point);
  return false;
}
