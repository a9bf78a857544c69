#include "actors/instances/host_power.hpp"

#include "actors/config/device_options.hpp"
#include "actors/config/instance_nics.hpp"
#include "actors/instances/host/instance_fence.hpp"
#include "actors/instances/instance.hpp"
#include "actors/instances/instance_status.hpp"
#include "actors/instances/instance_waves.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/messaging/pool_drivers.hpp"
#include "actors/messaging/readiness.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/networks/host_watch.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/location.hpp"
#include "actors/records/names.hpp"
#include "actors/records/network_records.hpp"
#include "runtime/base/text.hpp"
#include "runtime/process.hpp"

#include <caf/event_based_actor.hpp>
#include <net/if.h>

namespace troupe {
namespace {

constexpr std::chrono::seconds failed_start_pause{1}, note_patience{2}, autostart_pause{5};
constexpr int autostart_attempts = 3;

/// Of table::meta: the instances that went down with the host and were to be started, each as its `boot_mark` of that
/// time. One whose mark is still the same has not run since, so the next daemon starts it too.
constexpr const char* unstarted_key = "instances that wait for their autostart";

// It survives a rename, and changes with each successful start.
std::string boot_mark(const snapshot& records, const std::string& key, schema::InstanceSpec::Reader spec) {
  auto status = load<schema::InstanceStatus>(records, table::statuses, key).value_or(status_record{});
  return std::to_string(spec.getId()) + ':' + std::to_string(status.read([](auto s) { return s.getBootedAt(); }));
}

void add_unstarted(std::set<std::string>& ran, const snapshot& records) {
  auto listed = words_of(records.get(table::meta, unstarted_key).value_or(""));
  if (listed.empty()) return;
  std::set<std::string> marks{listed.begin(), listed.end()};
  each_own_instance(records, "", [&](const std::string& key, schema::InstanceSpec::Reader spec) {
    if (marks.contains(boot_mark(records, key, spec))) ran.insert(key);
  });
}

bool runs_now(const snapshot& records, const std::string& key) {
  auto status = load<schema::InstanceStatus>(records, table::statuses, key);
  return status && status->read([](auto s) { return s.getMonitor() > 0 && view(s.getBootId()) == boot_id(); });
}

std::vector<std::string> instances_in_waves(const std::vector<wave>& waves) {
  std::vector<std::string> out;
  for (const auto& one : waves) {
    for (const auto& [key, timeout] : one.members) out.push_back(key);
    for (const auto& branch : one.branches) std::ranges::copy(instances_in_waves(branch), std::back_inserter(out));
  }
  return out;
}

std::string marks_to_keep(const snapshot& records, const std::vector<wave>& waves, const std::set<std::string>& ran) {
  std::string out;
  for (const auto& key : instances_in_waves(waves))
    if (auto spec = ran.contains(key) && !runs_now(records, key) ? own_instance(records, key) : std::nullopt)
      out += (out.empty() ? "" : ",") + spec->read([&](auto s) { return boot_mark(records, key, s); });
  return out;
}

struct host_power {
  caf::event_based_actor* self;
  services& with;

  /// `then` comes in any case.
  void change(const std::string& key, const char* action, int64_t timeout, bool force,
              const std::function<void(const outcome<void>&)>& then) const {
    auto slash = key.find('/');
    to_instance whom{key.substr(0, slash), key.substr(slash + 1)};
    auto spec = load<schema::InstanceSpec>(with.db.read(), table::instances, key);
    bool saved = spec && std::string_view{action} == "start" && spec->read([](auto s) { return s.getStateful(); });
    run_operation(self, with, role::instances,
                  letter_to_instance{whom, change_to(whom.project, action, timeout, force, saved)},
                  [key, then](const outcome<void>& done) {
                    if (!done)
                      log().warn("Instance {} did not start or stop with the host: {}", key, done.error().message);
                    then(done);
                  });
  }

  status_record status_of(const std::string& key) const {
    return load<schema::InstanceStatus>(with.db.read(), table::statuses, key).value_or(status_record{});
  }
  int64_t booted_at(const std::string& key) const {
    return status_of(key).read([](auto s) { return s.getBootedAt(); });
  }

  /// `then` runs after the last attempt.
  void start(const std::string& key, const std::function<void()>& then, int attempt = 1) const {
    if (runs_now(with.db.read(), key)) return then(); // after a boot, the status may still be that of the last one
    auto ended = [host = *this, key, then, attempt](const outcome<void>& done) {
      auto last_boot = host.booted_at(key); // an attempt that was undone may have booted it
      if (done || runs_now(host.with.db.read(), key) || !host.is_still_due(key, last_boot)) return then();
      if (!has_available_pools(host.with, key)) host.warn(key, done.error());
      if (done.error().code == fault::unavailable) {
        host.start_when_able(key, last_boot);
        return then();
      }
      if (attempt < autostart_attempts) return host.retry(key, last_boot, then, attempt + 1);
      host.warn(key, done.error());
      host.when_link_appears(key, [host, key, last_boot] {
        host.start_if_due(
            key, last_boot, [] {}, autostart_attempts);
      });
      then();
    };
    change(key, "start", -1, false, ended);
  }

  // A network file system or a bridge of the host may come up a few seconds after the daemon.
  void retry(const std::string& key, int64_t last_boot, const std::function<void()>& then, int attempt) const {
    auto go_on = [host = *this, key, last_boot, then, attempt, done = std::make_shared<bool>()] {
      if (!std::exchange(*done, true)) host.start_if_due(key, last_boot, then, attempt);
    };
    send_later(self, autostart_pause, resume{go_on});
    when_link_appears(key, go_on);
  }

  void start_if_due(const std::string& key, int64_t last_boot, const std::function<void()>& then, int attempt) const {
    bool going_down = with.db.read().get(table::meta, gone_down_key).has_value();
    going_down || !is_still_due(key, last_boot) ? then() : start(key, then, attempt);
  }

  // Runs `then` once, when a missing parent of one of the instance's NICs appears.
  void when_link_appears(const std::string& key, const std::function<void()>& then) const {
    auto records = with.db.read();
    auto spec = own_instance(records, key);
    if (!spec || !with.kernel) return;
    host_watch::interest parents;
    for (auto& nic : spec->read([&](auto s) { return nics_of(with_ports(records, expand(records, s))); }))
      if (!nic.bridge.empty() && ::if_nametoindex(nic.bridge.c_str()) == 0) parents.links.push_back(nic.bridge);
    if (parents.links.empty()) return;
    auto watch = std::make_shared<host_watch::subscription>();
    resume appeared{[watch, then] {
      if (std::exchange(*watch, nullptr)) then();
    }};
    *watch = with.kernel->subscribe(parents, [actor = handle_of(self), appeared](auto&) { post(actor, appeared); });
    if (std::ranges::any_of(parents.links, [](auto& name) { return ::if_nametoindex(name.c_str()) != 0; }))
      send(self, self, appeared);
  }

  // Not if somebody has started, deleted or moved the instance meanwhile. An evacuated member starts nothing.
  bool is_still_due(const std::string& key, int64_t last_boot) const {
    if (booted_at(key) != last_boot) return false;
    auto records = with.db.read();
    auto member = find_member(records, own_member(records));
    return own_instance(records, key) && !(member && is_evacuated(*member));
  }

  void warn(const std::string& key, const error& why) const {
    auto slash = key.find('/');
    raise_warning(with, warnings::autostart_failed, key.substr(0, slash), "/1.0/instances/" + key.substr(slash + 1),
                  why.message);
  }

  // A start needs the pools of its disks, and may need the cluster's majority, or this member's lease. Not if it was
  // started meanwhile, or another member has it by now.
  void start_when_able(const std::string& key, int64_t last_boot) const {
    auto is_due = [host = *this, key, last_boot] {
      return host.booted_at(key) == last_boot && own_instance(host.with.db.read(), key);
    };
    auto is_decided = [host = *this, key, is_due] { return !is_due() || host.can_start(key); };
    auto go_on = [host = *this, key, is_due] {
      if (is_due()) host.start(key, [] {});
    };
    send_later(self, failed_start_pause,
               resume{[=, host = *this] { when_ready(host.self, host.with, is_decided, go_on); }});
  }

  bool can_start(const std::string& key) const {
    auto now = with.cluster->now();
    return (now.self == 0 || (now.leader != 0 && !fence_of(with.dir).is_closed())) && has_available_pools(with, key);
  }

  void stop(const std::string& key, std::chrono::seconds timeout, std::function<void()> then) const {
    auto end = [host = *this, key, then = std::move(then), over = std::make_shared<bool>()](bool stopped) {
      if (std::exchange(*over, true)) return;
      stopped ? then() : host.change(key, "stop", -1, true, [then](const outcome<void>&) { then(); });
    };
    change(key, "stop", timeout.count(), false, [end](const outcome<void>& done) { end(done.has_value()); });
    // The stop may wait after a change that no majority is left to decide.
    if (timeout.count() >= 0 && is_clustered(with.db.read()))
      send_later(self, timeout + std::chrono::seconds{1}, resume{[end] { end(false); }});
  }

  // If the host does not come back, other members start these instances. Without a majority the host goes down all the
  // same.
  void tell_cluster(const std::string& running, std::function<void()> then) const {
    auto me = own_member(with.db.read());
    if (!find_lease(with.db.read(), me)) return then();
    auto go_on = [then = std::move(then), over = std::make_shared<bool>()] {
      if (!std::exchange(*over, true)) then();
    };
    commit(self, with, {{}, {{table::counters, shutdown_note(me), running}}},
           [go_on](const outcome<void>&) { go_on(); });
    send_later(self, note_patience, resume{go_on});
  }
};

using one_change =
    std::function<void(const std::string& key, std::chrono::seconds timeout, std::function<void()> then)>;

void run_waves(caf::event_based_actor* self, const std::shared_ptr<std::vector<wave>>& waves, size_t at,
               const one_change& change, const std::function<void()>& then) {
  if (at == waves->size()) return then();
  auto& now = (*waves)[at];
  for (const auto& branch : now.branches)
    run_waves(self, std::make_shared<std::vector<wave>>(branch), 0, change, [] {});
  if (now.members.empty()) return run_waves(self, waves, at + 1, change, then);
  auto left = std::make_shared<size_t>(now.members.size());
  auto one_done = [self, waves, at, change, then, left] {
    if (--*left > 0) return;
    auto next = [self, waves, at, change, then] { run_waves(self, waves, at + 1, change, then); };
    if ((*waves)[at].pause.count() == 0 || at + 1 == waves->size()) return next();
    send_later(self, (*waves)[at].pause, resume{next});
  };
  for (auto& [key, timeout] : now.members) change(key, timeout, one_done);
}

} // namespace

bool has_available_pools(const services& with, const std::string& key) {
  auto records = with.db.read();
  auto spec = own_instance(records, key);
  if (!spec) return true;
  auto is_there = [&](auto& device) {
    return !is_required(device.second) || with.pools->is_available(get(device.second, "pool"));
  };
  return spec->read([&](schema::InstanceSpec::Reader s) {
    return with.pools->is_available(view(s.getPool())) && std::ranges::all_of(expand(records, s).devices, is_there);
  });
}

bool awaits_automatic_start(const snapshot& records, schema::InstanceSpec::Reader spec) {
  auto key = in_project(view(spec.getProject()), view(spec.getName()));
  if (has_gone_down(load<schema::InstanceStatus>(records, table::statuses, key).value_or(status_record{}))) return true;
  auto marks = words_of(records.get(table::meta, unstarted_key).value_or(""));
  if (std::ranges::count(marks, boot_mark(records, key, spec)) == 0) return false;
  auto project_and_url = text(spec.getProject()) + "/1.0/instances/" + text(spec.getName());
  return !has_open_warning(records, own_location(records), warnings::autostart_failed, project_and_url);
}

void start_with_host(caf::event_based_actor* self, services& with, std::set<std::string> cut_off) {
  auto records = with.db.read();
  auto gone_down = records.get(table::meta, gone_down_key);
  for (auto& key : words_of(gone_down.value_or(""))) cut_off.insert(key);
  add_unstarted(cut_off, records);
  auto waves = std::make_shared<std::vector<wave>>(waves_to_start(records, cut_off));
  auto marks = marks_to_keep(records, *waves, cut_off);
  if (gone_down || marks != records.get(table::meta, unstarted_key).value_or(""))
    propose_quietly(self, with, {{}, {erase(table::meta, gone_down_key), {table::meta, unstarted_key, marks}}});
  auto start = [host = host_power{self, with}](auto& key, auto, const auto& then) { host.start(key, then); };
  run_waves(self, waves, 0, start, [] {});
}

void stop_with_host(caf::event_based_actor* self, services& with, std::function<void()> then) {
  auto waves = std::make_shared<std::vector<wave>>(waves_to_stop(with.db.read()));
  auto list = joined(instances_in_waves(*waves), ",");
  propose_quietly(self, with, {{}, {{table::meta, gone_down_key, list}}});
  host_power host{self, with};
  host.tell_cluster(list, [host, waves, then = std::move(then)] {
    run_waves(host.self, waves, 0, std::bind_front(&host_power::stop, host), then);
  });
}

} // namespace troupe
