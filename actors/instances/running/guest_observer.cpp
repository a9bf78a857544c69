#include "actors/instances/running/guest_observer.hpp"

#include "actors/instances/actor/instance_actor.hpp"
#include "actors/instances/host/address_watch.hpp"
#include "actors/instances/host/machine_links.hpp"
#include "actors/instances/running/conditions.hpp"
#include "actors/instances/running/guest_devices.hpp"
#include "actors/messaging/warnings.hpp"
#include "messages/config_key.hpp"
#include "net/cidr.hpp"

namespace troupe {
namespace {

using namespace std::chrono_literals;

constexpr auto sampling_budget = 600s, sample_cost = 1s, event_cost = 10s;
constexpr auto shortest_sample_pause = 20ms;
constexpr auto oom_kill_delay = 200ms; // cgroup v1 notifies before the kill
constexpr size_t guest_addresses_max = 32, interface_name_max = 64;
constexpr warning_kind addresses_not_watched{"Addresses of an instance are not watched",
                                             schema::Warning::Severity::MODERATE};

guest_addresses global_addresses(const std::vector<link_facts>& interfaces) {
  guest_addresses addresses;
  for (const auto& interface : interfaces) {
    auto name = interface.name.substr(0, interface_name_max);
    const auto is_unprintable = [](unsigned char c) { return c < ' ' || c >= 0x7f; };
    std::ranges::replace_if(name, is_unprintable, '?');
    for (const auto& one : interface.addresses)
      if (one.scope == "global" && parse_ip(one.address) && addresses.size() < guest_addresses_max)
        addresses.emplace(name, one.address);
  }
  return addresses;
}

} // namespace

struct guest_observer::sample {
  outcome<std::vector<link_facts>> interfaces = fail(fault::busy, "The server is overloaded");
  oom_watch oom = {};
  outcome<std::shared_ptr<void>> address_watch = {};
  bool is_from_agent = false;
};

guest_observer::guest_observer(instance& owner, const guest_devices& devices, bool is_resumed,
                               const guest_observer* former)
    : me_{owner}, devices_{devices}, spent_until_{former != nullptr ? former->spent_until_ : clock::time_point{}},
      is_resumed_{is_resumed}, sampling_{owner.actor} {
  sampling_.start_after({}, [this] { request_sample(); });
}

bool guest_observer::has_recent_oom_kill() const { return clock::now() - oom_kill_seen_at_ < 1s; }

void guest_observer::request_sample() {
  if (me_.services.kernel == nullptr) return;
  if (activity_ != activity::idle) return void(activity_ = activity::sampling_again);
  activity_ = activity::sampling;
  sampling_.run([this] { take_sample(); });
}

void guest_observer::request_sample_later() {
  if (std::exchange(has_timer_, true)) return;
  sampling_.start_after(std::clamp<clock::duration>((clock::now() - began_at_) / 10, 2s, 60s), [this] {
    has_timer_ = false;
    request_sample();
  });
}

void guest_observer::take_sample() {
  auto taken = me_.is_vm() ? sample_vm() : sample_container();
  renew_watches(taken);
  const auto events = record(taken);

  const auto now = clock::now();
  spent_until_ = std::max(spent_until_, now) + sample_cost + static_cast<int>(events) * event_cost;
  sampling_.start_after(std::max<clock::duration>(spent_until_ - sampling_budget - now, shortest_sample_pause), [this] {
    if (std::exchange(activity_, activity::idle) == activity::sampling_again) request_sample();
  });
}

// The watches begin before the sample, so that no change falls between them.
guest_observer::sample guest_observer::sample_container() {
  auto taken = me_.blocking([&services = me_.services, key = me_.key(), init = me_.status.init_pid(),
                             changed = sampling_.callback([this] { request_sample(); })]() -> outcome<sample> {
    auto addresses = watch_addresses(services.io, init, changed);
    return sample{list_links_of(init), services.containers.watch_oom(key), std::move(addresses)};
  });
  return taken ? std::move(*taken) : sample{};
}

guest_observer::sample guest_observer::sample_vm() {
  const bool asks_agent = is_true(get(me_.expanded_config(), "security.agent.metrics", "true"));
  if (!asks_agent) request_sample_later();
  const bool subscribes = asks_agent && !std::exchange(awaits_agent_, true);
  const auto agent_reported = sampling_.callback<outcome<void>>([this](const outcome<void>& change) {
    awaits_agent_ = false;
    change ? request_sample() : request_sample_later();
  });
  auto live = devices_.live();
  live.project = me_.project;

  auto taken = await_task(keyed_submitter(*me_.services.probes, me_.project), [&, &services = me_.services,
                                                                               key = me_.key(),
                                                                               had_report = had_agent_report_] {
    if (subscribes) services.machines.await_guest_change(key, agent_reported);
    const auto report = asks_agent ? services.machines.ask_guest(key) : std::nullopt;
    // A busy or paused guest has not lost its addresses.
    if (!report && asks_agent && had_report) return sample{fail(fault::timed_out, "The agent does not answer")};
    return sample{links_of_machine(services, report, live), {report ? report->oom_kills : 0}, {}, report.has_value()};
  });
  if (!taken && subscribes) awaits_agent_ = false;
  return taken ? std::move(*taken) : sample{};
}

void guest_observer::renew_watches(sample& taken) {
  address_watch_ = taken.address_watch.value_or(nullptr);
  oom_watch_.reset();
  if (taken.oom.changed) {
    const auto sample_soon = sampling_.callback([this] {
      pause_for(oom_kill_delay);
      request_sample();
    });
    oom_watch_ =
        std::make_unique<exit_watch>(me_.services.io, std::move(taken.oom.changed), sample_soon, taken.oom.is_priority);
  }
  if (!taken.interfaces || !taken.address_watch) request_sample_later();
  if (taken.interfaces && !taken.address_watch && !std::exchange(has_warned_, true))
    raise_warning(me_.services, addresses_not_watched, "", "/1.0",
                  taken.address_watch.error().message + "; they are read up to a minute late");
}

/// Returns the number of changes.
size_t guest_observer::record(const sample& taken) {
  const bool is_first_report = taken.is_from_agent && !std::exchange(had_agent_report_, true);
  size_t changes = 0;
  if (set_oom_kills(me_, taken.oom.kills, is_first_report && is_resumed_)) {
    oom_kill_seen_at_ = clock::now();
    ++changes;
  }
  if (taken.interfaces) changes += set_addresses(me_, global_addresses(*taken.interfaces));
  if (changes > 0) me_.status.commit_after_operations();
  return changes;
}

} // namespace troupe
