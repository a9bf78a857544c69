#include "tests/sim/faults.hpp"

#include "actors/messaging/actor_directory.hpp"
#include "actors/records/records.hpp"
#include "tests/sim/network.hpp"

#include <caf/send.hpp>
#include <set>

namespace troupe::sim {
namespace {

/// Some outlast a lease.
void wait_for_repair() { wait_for(one_in(3) ? 10s + random_time(8s) : random_time(3s)); }

void crash(host& on) {
  on.crashes_in_write = one_in(2);
  if (on.crashes_in_write) wait_until([&] { return !on.running; }, 1s);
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

// The wait keeps the restarts within the supervisors' budget.
void kill_actor(host& on) {
  auto all = on.running->with->actors->all();
  auto wanted = any_of<std::string>({"", "instance", "operation", "moves", "pool"});
  std::erase_if(all,
                [&](auto& one) { return one->id == "root" || one->id == "parts" || !one->id.starts_with(wanted); });
  if (all.empty()) return;
  schedule(on.running, {}, [&on, victim = any_of(all)] {
    note("the actor " + victim->id + " is killed");
    ++on.actor_kills;
    caf::anon_send_exit(victim->address, caf::exit_reason::kill);
  });
  wait_for(4s);
}

struct fault_kind {
  const char* name;
  void (*run)(host&);
};

} // namespace

void inject_faults(duration until) {
  std::vector<fault_kind> kinds{{"crash", crash},
                                {"power cut", power_cut},
                                {"partition", partition},
                                {"pause", pause_daemon},
                                {"clock skew", skew_clock},
                                {"full disk", for_a_while<&host::is_disk_full>},
                                {"failing drivers", for_a_while<&host::drivers_fail>},
                                {"killed actor", kill_actor}};
  std::erase_if(kinds, [](auto&) { return one_in(2); });
  std::set<host*> affected;
  for (wait_for(2s); now() < until; wait_for(random_time(4s))) {
    auto* on = any_of(hosts());
    if (kinds.empty() || (!affected.empty() && !one_in(4)) || !affected.insert(on).second) continue;
    start_fiber(nullptr, [&affected, on, kind = any_of(kinds)] {
      // Most operations are short, so a fault at a random time would rarely meet one.
      auto has_work = [on] { return !keys_of(on->running->with->db.read(), table::journal).empty(); };
      for (auto limit = now() + 2s; now() < limit && !has_work();) wait_for(10ms);
      wait_for(random_time(one_in(2) ? 20ms : 500ms));
      note("fault on " + on->name + ": " + kind.name);
      kind.run(*on);
      note("end of the fault on " + on->name);
      affected.erase(on);
    });
  }
  require(wait_until([&] { return affected.empty(); }, 5min), "A daemon does not start");
}

} // namespace troupe::sim
