#include "actors/instances/host_power.hpp"

#include "actors/config/device_options.hpp"
#include "actors/config/instance_nics.hpp"
#include "actors/instances/host/instance_fence.hpp"
#include "actors/instances/instance.hpp"
#include "actors/instances/instance_status.hpp"
#include "actors/instances/instance_waves.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/messaging/fiber_requests.hpp"
#include "actors/messaging/pool_drivers.hpp"
#include "actors/messaging/readiness.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/networks/host_watch.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/location.hpp"
#include "actors/records/names.hpp"
#include "actors/records/network_records.hpp"
#include "messages/far_time.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"
#include "runtime/process.hpp"

#include <caf/event_based_actor.hpp>
#include <net/if.h>

namespace troupe {
namespace {

constexpr std::chrono::seconds failed_start_pause{1}, note_patience{2}, autostart_pause{5}, queued_stop_patience{1};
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

int64_t last_boot_of(const snapshot& records, const std::string& id) {
  return load<schema::InstanceStatus>(records, table::statuses, id).value_or(status_record{}).view()->getBootedAt();
}

// Not if somebody has started, deleted or moved the instance meanwhile. An evacuated member starts nothing.
bool is_still_due(const snapshot& records, const std::string& id, int64_t last_boot) {
  const auto member = find_member(records, own_member(records));
  return last_boot_of(records, id) == last_boot && own_instance(records, id) && !(member && is_evacuated(*member));
}

bool is_host_going_down(const snapshot& records) { return records.get(table::meta, gone_down_key).has_value(); }

// A start needs the pools of its disks, and may need the cluster's majority or this member's lease.
bool can_start_now(const services& services, const std::string& id) {
  const auto cluster = services.cluster->now();
  const bool has_cluster = cluster.self == 0 || (cluster.leader != 0 && !fence_of(services.dir).is_closed());
  return has_cluster && has_available_pools(services, id);
}

bool has_interface(const std::string& name) { return ::if_nametoindex(name.c_str()) != 0; }

std::vector<std::string> missing_parents_of(const snapshot& records, const std::string& id) {
  std::vector<std::string> missing;
  if (const auto spec = own_instance(records, id))
    for (const auto& nic : nics_of(with_ports(records, expand(records, *spec->view()))))
      if (!nic.bridge.empty() && !has_interface(nic.bridge)) missing.push_back(nic.bridge);
  return missing;
}

void warn_of_failed_autostart(const services& services, const std::string& id, const error& cause) {
  const auto [project, name] = instance_with_key(id);
  raise_warning(services, warnings::autostart_failed, project, "/1.0/instances/" + name, cause.message);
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

outcome<void> host_power::change_state(const std::string& id, const envelope<schema::ChangeInstanceState>& request) {
  auto done =
      run_operation(fibers_.self, services_, role::instances, letter_to_instance{instance_with_key(id), request});
  if (!done) log().warn("Instance {} did not start or stop with the host: {}", id, done.error().message);
  return done;
}

void host_power::run_waves(const std::vector<wave>& waves, const wave_action& action) {
  for (const auto& current : waves) {
    for (const auto& branch : current.branches) fibers_.run([this, branch, action] { run_waves(branch, action); });

    size_t unfinished = current.members.size();
    const auto wake = fiber::current()->waker();
    for (const auto& [id, timeout] : current.members)
      fibers_.run([&] {
        action(id, timeout);
        if (--unfinished == 0) wake();
      });
    fiber::current()->wait_until([&] { return unfinished == 0; });
    if (!current.members.empty() && &current != &waves.back()) pause_for(current.pause);
  }
}

// ---- the start

void host_power::start_instances(std::set<std::string> cut_off) {
  const auto records = services_.db.read();
  const auto gone_down = records.get(table::meta, gone_down_key);
  for (const auto& id : words_of(gone_down.value_or(""))) cut_off.insert(id);
  add_unstarted(cut_off, records);
  auto waves = waves_to_start(records, cut_off);

  const auto marks = marks_to_keep(records, waves, cut_off);
  if (gone_down || marks != records.get(table::meta, unstarted_key).value_or(""))
    propose_quietly(fibers_.self, services_,
                    {.writes = {erase(table::meta, gone_down_key), {table::meta, unstarted_key, marks}}});
  fibers_.start([this, waves = std::move(waves)] {
    run_waves(waves,
              [this](const std::string& id, std::chrono::seconds) { start_with_retries(id, autostart_attempts); });
  });
}

/// Returns when the next wave may begin. A wait without a limit goes on in the background.
void host_power::start_with_retries(const std::string& id, int attempts) {
  while (!runs_now(services_.db.read(), id)) { // after a boot, the status may still be that of the last one
    const auto spec = load<schema::InstanceSpec>(services_.db.read(), table::instances, id);
    const auto started =
        change_state(id, change_to(instance_with_key(id).project, "start", spec && spec->view()->getStateful()));
    const auto last_boot = last_boot_of(services_.db.read(), id); // an attempt that was undone may have booted it
    if (started || runs_now(services_.db.read(), id) || !is_still_due(services_.db.read(), id, last_boot)) return;

    const bool must_wait = started.error().code == fault::unavailable;
    const bool gives_up = !must_wait && --attempts == 0;
    if (gives_up || !has_available_pools(services_, id)) warn_of_failed_autostart(services_, id, started.error());
    if (must_wait) return fibers_.start_after(failed_start_pause, [=, this] { start_when_possible(id, last_boot); });
    if (gives_up) return fibers_.run([=, this] { start_when_parent_appears(id, last_boot); });

    // A network file system or a bridge of the host may come up a few seconds after the daemon.
    await_missing_parent(id, autostart_pause);
    if (is_host_going_down(services_.db.read()) || !is_still_due(services_.db.read(), id, last_boot)) return;
  }
}

void host_power::start_when_possible(const std::string& id, int64_t last_boot) {
  const auto is_due = [&] {
    const auto records = services_.db.read();
    return last_boot_of(records, id) == last_boot && own_instance(records, id) && !is_host_going_down(records);
  };
  services_.ready->wait_until([&] { return !is_due() || can_start_now(services_, id); });
  if (is_due()) start_with_retries(id, autostart_attempts);
}

void host_power::start_when_parent_appears(const std::string& id, int64_t last_boot) {
  if (!await_missing_parent(id, std::nullopt)) return;
  if (!is_host_going_down(services_.db.read()) && is_still_due(services_.db.read(), id, last_boot))
    start_with_retries(id, 1);
}

/// Waits until a parent interface of one of the instance's NICs appears, and returns whether that has happened. If none
/// is missing, it only waits for the timeout, if there is one.
bool host_power::await_missing_parent(const std::string& id, std::optional<std::chrono::nanoseconds> timeout) {
  const auto missing = missing_parents_of(services_.db.read(), id);
  if (missing.empty() || services_.kernel == nullptr) {
    if (timeout) pause_for(*timeout);
    return false;
  }
  const auto appeared = std::make_shared<completion>();
  const auto watch = services_.kernel->subscribe({.links = missing}, [appeared](const auto&) { appeared->complete(); });
  return std::ranges::any_of(missing, has_interface) || appeared->wait(timeout);
}

// ---- the shutdown

void host_power::stop_instances() {
  is_shutting_down_ = true;
  const auto waves = waves_to_stop(services_.db.read());
  announce_shutdown(joined(instances_in_waves(waves), ","));
  run_waves(waves, std::bind_front(&host_power::stop, this));
}

// If the host does not come back, other members start these instances. Without a majority, it goes down all the same.
void host_power::announce_shutdown(const std::string& running) {
  propose_quietly(fibers_.self, services_, {.writes = {{table::meta, gone_down_key, running}}});
  const auto member = own_member(services_.db.read());
  if (!find_lease(services_.db.read(), member)) return;
  finishes_within(fibers_.self, note_patience, [&] {
    const auto noted =
        await_commit(fibers_.self, services_, {.writes = {{table::counters, shutdown_note(member), running}}});
    if (!noted) log().warn("The cluster does not know of this shutdown: {}", noted.error().message);
  });
}

void host_power::stop(const std::string& id, std::chrono::seconds timeout) {
  const auto instance = instance_with_key(id);
  auto options = temporary_stop;
  options.timeout_s = timeout.count();
  if (shut_down(instance, options)) return;
  options.force = true;
  static_cast<void>(change_state(id, stop_request(instance.project, options)));
}

// The stop may be queued behind a client's stop without a timeout, or behind a change that no majority is left to
// decide. It then passes the queue. That is refused for a guest that is stopping already, and so has had its signal and
// its time.
outcome<void> host_power::shut_down(const to_instance& instance, const stop_options& options) {
  auto* const self = fibers_.self;
  std::optional<std::chrono::nanoseconds> patience;
  if (options.timeout_s >= 0) patience = bounded_wait(options.timeout_s) + queued_stop_patience;

  const letter_to_instance request{instance, stop_request(instance.project, options)};
  outcome<operation_record> begun;
  const bool has_had_turn = finishes_within(
      self, patience, [&] { begun = await_reply<operation_record>(self, services_.find(role::instances), request); });
  if (!has_had_turn) return perform_steps(self, services_, {halt_step(instance, options)});

  const await_operation end{id_of(TRY(begun))};
  outcome<void> stopped = fail(fault::timed_out, "The stop has not ended");
  finishes_within(self, patience, [&] {
    stopped = await_reply<operation_record>(self, services_.find(role::operations), end).and_then(outcome_of);
  });
  const bool was_cancelled =
      !stopped && stopped.error().code == fault::cancelled; // by a client; the host still goes down
  return was_cancelled ? perform_steps(self, services_, {halt_step(instance, options)}) : stopped;
}

} // namespace troupe
