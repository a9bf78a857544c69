#include "actors/instances/actor/pool_switch.hpp"

#include "actors/devices/host_device.hpp"
#include "actors/instances/actor/instance_actor.hpp"
#include "actors/instances/actor/record_updates.hpp"
#include "actors/instances/host/instance_fence.hpp"
#include "actors/instances/plans/pool_change.hpp"
#include "actors/instances/running/running_guest.hpp"
#include "actors/messaging/pool_drivers.hpp"
#include "actors/storage/pools.hpp"
#include "backends/instance/machine_states.hpp"
#include "backends/storage/root_disk.hpp"
#include "messages/config_key.hpp"
#include "messages/pool_change.capnp.h"

namespace troupe {
namespace {

// A QEMU that was started after the plan has the right volume anyway.
bool is_planned_process(const instance& me, const saga_step& step) {
  return !me.state.is_down() && me.state.guest() &&
         view(arguments_of<mail::PoolChangeStep>(step)->getProcess()) == process_name_in(me.status.record());
}

std::string target_pool_of(const saga_step& step) { return text(arguments_of<mail::PoolChangeStep>(step)->getPool()); }

/// What a blocking thread needs to know of the VM. Its functions block.
struct moving_vm {
  explicit moving_vm(const instance& me)
      : vm{me.ref()}, process{me.state.guest()->devices->process()}, live{me.state.guest()->devices->live()} {}

  instance_ref vm;
  live_instance process;
  expansion live;

  machine_states& states() const { return *machine_states::of(vm.services.machines); }

  outcome<root_mount> volume_in(const std::string& pool) const {
    return TRY(await_driver(vm.services, pool))->use(volume_named(vm.volume()));
  }

  outcome<volume_change> change_to(const std::string& pool) const {
    host_change change{.who = process, .type = schema::InstanceType::VIRTUAL_MACHINE, .to = live};
    boot_plan plan;
    plan.root = change.places.volumes.root = TRY(volume_in(pool));
    for (const auto& [name, device] : live.devices)
      if (is_root(device) || get(device, "type") == "tpm")
        TRY(device_type_of(device).add_to({vm.services, change, change.to, name}, plan));
    if (plan.drives.empty()) return fail(fault::internal, "The virtual machine has no root disk");
    return volume_change{{}, plan.root, plan.drives.front(), plan.tpm, process.ids};
  }

  /// On shared storage, the VM runs only as long as this member has its lease.
  bool needs_fence(const std::string& pool) const {
    const auto driver = vm.services.pools->find(pool);
    return driver && driver->shared() != nullptr;
  }

  void leave_fence_unless_needed(const std::string& pool) const {
    if (!needs_fence(pool)) fence_of(vm.services.dir).release(process.key);
  }
};

machine_states::moved_bytes mirror_progress(const services& services, const std::string& operation, uint64_t total) {
  return [&services, operation, total, done = uint64_t{0}](uint64_t bytes) mutable {
    done = std::min(done + bytes, total); // what the guest writes meanwhile counts too
    const auto shown = "Disk: " + std::to_string(done * 100 / total) + "%";
    post(services.find(role::operations), operation_progress{operation, "fs_progress", shown, "bytes", done, total});
  };
}

outcome<void> resume_if_it_ran(instance& me, const saga_step& step) {
  const bool has_run = is_true(view(arguments_of<mail::PoolChangeStep>(step)->getWakes()));
  return has_run && is_planned_process(me, step) ? me.freezer.resume_vm() : outcome<void>{};
}

} // namespace

outcome<void> mirror_to_pool(instance& me, const std::string& operation, const saga_step& step) {
  if (!is_planned_process(me, step)) return me.refuse(fault::wrong_state, "The virtual machine has stopped");
  const moving_vm moving{me};
  const auto source = me.pool(), target = target_pool_of(step);
  return run_blocking(*me.services.long_work, [&]() -> outcome<void> {
    auto& services = moving.vm.services;
    auto change = TRY(moving.change_to(target));
    change.from = TRY(moving.volume_in(source));
    if (moving.needs_fence(target)) TRY(fence_of(services.dir).admit(moving.process.key));
    const auto total = std::max<uint64_t>(TRY(root_disk_size(change.from.disk)), 1);
    return moving.states().mirror_volume(moving.process.key, change, mirror_progress(services, operation, total));
  });
}

void interrupt_mirror(instance& me) {
  static_cast<void>(me.blocking([&driver = me.services.machines, key = me.key()]() -> outcome<void> {
    if (auto* states = machine_states::of(driver)) states->stop_mirror(key, false);
    return {};
  }));
}

outcome<void> discard_mirror(instance& me, const saga_step& step) {
  if (!is_planned_process(me, step)) return {};
  TRY(me.blocking([moving = moving_vm{me}, pool = me.pool()]() -> outcome<void> {
    moving.states().stop_mirror(moving.process.key, true);
    moving.leave_fence_unless_needed(pool);
    return {};
  }));
  return resume_if_it_ran(me, step);
}

outcome<step_result> switch_to_pool(instance& me, const std::string& operation, const saga_step& step) {
  me.files.reopen();
  if (!is_planned_process(me, step)) return step_result{};
  const moving_vm moving{me};
  const auto pool = target_pool_of(step);
  const auto root = TRY(me.blocking([&]() -> outcome<root_mount> {
    const auto change = moving.change_to(pool);
    const auto switched =
        change.and_then([&](auto& to) { return moving.states().switch_volume(moving.process.key, to); });
    moving.leave_fence_unless_needed(pool);
    if (switched) return change->to;
    // It must not write to the old volume again.
    TRY(moving.vm.driver().kill(moving.process.key, moving.process.leader));
    return fail(switched.error().code, "The VM has moved, but was stopped: " + switched.error().message);
  }));

  if (is_planned_process(me, step)) me.state.guest()->devices->replace_root(root);
  TRY(resume_if_it_ran(me, step));
  follow_record(me);
  return me.status.hand_to(operation);
}

} // namespace troupe
