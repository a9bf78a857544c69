#include "actors/instances/conditions.hpp"
#include "actors/instances/guest_observer.hpp"
#include "actors/instances/instance_adapt.hpp"
#include "actors/instances/instance_status.hpp"
#include "actors/messaging/warnings.hpp"

#include <algorithm>

namespace troupe {
namespace {

struct news_row {
  std::string_view what, action; // the lifecycle event that tells of it; empty: none
  const warning_kind* warning = nullptr;
  bool is_end = false; // the machine is about to end because of it
};
constexpr news_row rows[] = {
    {"allocating", "instance-starting"},
    {"agent-started", "instance-agent-started"},
    {"agent-stopped", "instance-agent-stopped"},
    {"disk-error", "", &warnings::failing_disk},
    {"panicked", "instance-panicked", &warnings::panicked, true},
    {"reset", "instance-restarted"},
    {"shutdown", "", nullptr, true},
};

constexpr warning_kind stands_still{"Virtual machine cannot go on", schema::Warning::Severity::HIGH};

/// Most stops were asked for; of one that was not it is seen why.
void see_why_it_stands(const instance_ptr& me) {
  on_blocking_thread(
      me->self, me->with, [&driver = me->driver(), key = me->key()] { return driver.find(key); },
      [me](const outcome<std::optional<instance_found>>& found) {
        if (!found || !*found || (*found)->halted.empty()) return;
        auto leader = me->status.read([](schema::InstanceStatus::Reader s) { return s.getLeader(); });
        if ((*found)->leader != leader || !move(me, trigger::frozen)) return; // another life, or on its way
        me->status = status_now(me);
        record_unasked(me, "instance-paused", {{"reason", (*found)->halted}});
        raise_warning(me->with, stands_still, me->project, me->url(), (*found)->halted);
      });
}

/// Raises or resolves the host's warning about KVM, and the warning of a VM that is emulated although KVM works.
void update_kvm_warnings(const instance_ptr& me, const machine_news& told) {
  if (told.what == "no-kvm") {
    log().warn("Virtual machine {} runs without KVM: {}", me->id(), told.detail);
    raise_warning(me->with, warnings::no_kvm, "", "/1.0", "QEMU emulates the CPUs, which is slow. " + told.detail);
  } else {
    resolve_warning(me->with, warnings::no_kvm, "", "/1.0");
  }
  if (told.what == "resumed-emulated")
    raise_warning(me->with, warnings::no_kvm, me->project, me->url(),
                  "The VM resumed from a state that was saved without KVM. Stop and start it to use KVM");
  else
    resolve_warning(me->with, warnings::no_kvm, me->project, me->url());
}

} // namespace

void on_machine_news(const instance_ptr& me, const machine_news& told) {
  if (told.what == "kvm" || told.what == "no-kvm" || told.what == "resumed-emulated")
    return update_kvm_warnings(me, told);
  if (told.what == "foreign") return; // it says nothing about KVM
  if (told.what == "stopped" && me->now == instance_state::RUNNING) return see_why_it_stands(me);
  if (told.what == "resumed") return resolve_warning(me->with, stands_still, me->project, me->url());
  auto row = std::find_if(std::begin(rows), std::end(rows), [&](auto& r) { return r.what == told.what; });
  if (row == std::end(rows) || !me->is_machine()) return;
  log().info("Virtual machine {}: {} {}", me->id(), told.what, told.detail);
  if (row->is_end) me->last_words = told.detail.empty() ? told.what : told.detail;
  me->has_panicked |= told.what == "panicked";
  if (told.what == "reset" && me->observer) renew_conditions(me, expanded_config_of(*me));
  if (row->warning) raise_warning(me->with, *row->warning, me->project, me->url(), told.detail);
  if (told.what == "agent-started") {
    refresh_disks(me, [] {}); // it mounts the folders
    repeat_stop(me);
    look_at_guest(me);
  }
  if (row->action.empty()) return;
  config_map context;
  if (!told.detail.empty()) context.emplace("reason", told.detail);
  record_unasked(me, row->action, context);
}

} // namespace troupe
