#include "actors/instances/actor/vm_events.hpp"

#include "actors/instances/actor/instance_actor.hpp"
#include "actors/instances/running/running_guest.hpp"
#include "actors/messaging/warnings.hpp"

namespace troupe {
namespace {

struct vm_event_kind {
  std::string_view name;
  std::string_view action; // of its lifecycle event; empty: it has none
  const warning_kind* warning = nullptr;
};
constexpr vm_event_kind vm_event_kinds[] = {
    {"allocating", "instance-starting"},
    {"agent-started", "instance-agent-started"},
    {"agent-stopped", "instance-agent-stopped"},
    {"disk-error", "", &warnings::failing_disk},
    {"panicked", "instance-panicked", &warnings::panicked},
    {"reset", "instance-restarted"},
    {"shutdown", ""},
};

/// Raises or resolves the host's warning about KVM, and the warning of a VM that is emulated although KVM works.
void update_kvm_warnings(const instance& me, const std::string& kind, const std::string& detail) {
  if (kind == "no-kvm") {
    log().warn("Virtual machine {} runs without KVM: {}", me.id(), detail);
    raise_warning(me.services, warnings::no_kvm, "", "/1.0", "QEMU emulates the CPUs, which is slow. " + detail);
  } else {
    resolve_warning(me.services, warnings::no_kvm, "", "/1.0");
  }
  if (kind == "resumed-emulated")
    me.raise_warning(warnings::no_kvm,
                     "The VM resumed from a state that was saved without KVM. Stop and start it to use KVM");
  else
    me.resolve_warning(warnings::no_kvm);
}

void notify_guest(instance& me, running_guest& guest, const std::string& kind, const std::string& detail) {
  if (kind == "panicked" || kind == "shutdown") {
    guest.note_exit_reason(detail.empty() ? kind : detail, kind == "panicked");
    me.state.notify();
  }
  if (kind == "reset" && guest.is_observed()) guest.observe_reboot();
  if (kind == "agent-started") {
    guest.devices->start_disk_refresh(); // the agent mounts the shared directories
    guest.sample_conditions();
    me.lifecycle.repeat_stop_signal();
  }
}

} // namespace

void handle_vm_event(instance& me, const std::string& kind, const std::string& detail) {
  if (kind == "kvm" || kind == "no-kvm" || kind == "resumed-emulated") return update_kvm_warnings(me, kind, detail);
  if (kind == "stopped") return me.fibers.run([&me] { me.freezer.handle_vm_pause(); });
  if (kind == "resumed") return me.freezer.handle_vm_resume();
  const auto* known = std::ranges::find(vm_event_kinds, kind, &vm_event_kind::name);
  if (known == std::end(vm_event_kinds) || !me.is_vm()) return;

  log().info("Virtual machine {}: {} {}", me.id(), kind, detail);
  if (known->warning != nullptr) me.raise_warning(*known->warning, detail);
  if (const auto guest = me.state.guest()) notify_guest(me, *guest, kind, detail);
  if (known->action.empty()) return;
  me.status.add_event(me.event(known->action, detail.empty() ? config_map{} : config_map{{"reason", detail}}));
  me.status.commit();
}

} // namespace troupe
