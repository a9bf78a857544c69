#include "actors/instances/pool_change.hpp"

#include "actors/devices/host_device.hpp"
#include "actors/instances/host/instance_fence.hpp"
#include "actors/instances/instance_adapt.hpp"
#include "actors/instances/instance_saved_state.hpp"
#include "actors/instances/instance_status.hpp"
#include "actors/messaging/ask.hpp"
#include "actors/messaging/pool_drivers.hpp"
#include "actors/storage/pools.hpp"
#include "backends/storage/root_disk.hpp"
#include "messages/pool_change.capnp.h"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

std::string process_of(const instance_data& me) {
  return me.status.read(
      [](auto s) { return std::to_string(s.getMonitor()) + ':' + std::to_string(s.getMonitorStart()); });
}

bool is_same_process(const instance_data& me, const saga_step& step) {
  return !is_down(me) && view(arguments_of<mail::PoolChangeStep>(step)->getProcess()) == process_of(me);
}

std::string recorded_pool(const instance_data& me) {
  auto spec = me.spec();
  return spec ? spec->read([](auto s) { return text(s.getPool()); }) : "";
}

/// What a blocking thread needs to know of the VM.
struct moving_vm {
  explicit moving_vm(const instance_ptr& me)
      : with{me->with}, who{live_instance_of(*me)}, volume{volume_named(me->volume())}, live{me->live} {}

  services& with;
  live_instance who;
  volume_id volume;
  expansion live;

  machine_states& states() const { return *machine_states::of(with.machines); }

  outcome<root_mount> volume_in(const std::string& pool) const {
    return await_driver(with, pool).and_then([&](auto&& driver) { return driver->use(volume); });
  }

  outcome<volume_change> change_to(const std::string& pool) const {
    host_change change{.who = who, .type = schema::InstanceType::VIRTUAL_MACHINE, .to = live};
    boot_plan plan;
    plan.root = change.places.volumes.root = TRY(volume_in(pool));
    for (auto& [name, device] : live.devices)
      if (is_root(device) || get(device, "type") == "tpm")
        TRY(device_type_of(device).add_to({with, change, change.to, name}, plan));
    if (plan.drives.empty()) return fail(fault::internal, "The virtual machine has no root disk");
    return volume_change{{}, plan.root, plan.drives.front(), plan.tpm, who.ids};
  }

  /// On shared storage it runs only as long as this member has its lease.
  bool needs_fence(const std::string& pool) const {
    auto driver = with.pools->find(pool);
    return driver && driver->shared();
  }
  void leave_fence_unless(const std::string& pool) const {
    if (!needs_fence(pool)) fence_of(with.dir).release(who.key);
  }
};

machine_states::moved_bytes mirror_progress(const services& with, const std::string& operation, uint64_t total) {
  return [&with, operation, total, done = uint64_t{0}](uint64_t bytes) mutable {
    done = std::min(done + bytes, total); // what the guest writes meanwhile counts too
    post(with.find(role::operations),
         operation_progress{operation, "fs_progress", "Disk: " + std::to_string(done * 100 / total) + "%", "bytes",
                            done, total});
  };
}

void resume_if_it_ran(const instance_ptr& me, const saga_step& step, const std::function<void(outcome<void>)>& then) {
  is_true(view(arguments_of<mail::PoolChangeStep>(step)->getWakes())) && is_same_process(*me, step)
      ? wake_machine(me, then)
      : then({});
}

} // namespace

void add_pool_change(saga& plan, const instance_data& me, const std::string& pool) {
  auto step = [&](const char* kind) {
    return typed_step<mail::PoolChangeStep>(kind, [&](mail::PoolChangeStep::Builder args) {
      args.setProject(me.project);
      args.setName(me.name);
      args.setPool(pool);
      args.setProcess(process_of(me));
      args.setWakes(me.now == instance_state::RUNNING ? "true" : "false");
    });
  };
  plan.before.insert(plan.before.begin(), step_of(me, "instance.close")); // its templates must not change either
  plan.before.push_back(step("instance.mirror"));
  plan.after.insert(plan.after.begin(), step("instance.switch"));
}

void mirror_to_pool(const instance_ptr& me, const step_act& act, const step_promise& promise) {
  if (!is_same_process(*me, act.step()))
    return promise.deliver(error{fault::wrong_state, "The virtual machine has stopped"});
  on_thread_of(
      *me->with.long_work, me->self,
      [vm = moving_vm{me}, from = recorded_pool(*me), to = std::string{act.arg("pool")},
       operation = act.operation()]() -> outcome<void> {
        auto change = TRY(vm.change_to(to));
        change.from = TRY(vm.volume_in(from));
        if (vm.needs_fence(to)) TRY(fence_of(vm.with.dir).admit(vm.who.key));
        auto total = std::max<uint64_t>(TRY(root_disk_size(change.from.disk)), 1);
        return vm.states().mirror_volume(vm.who.key, change, mirror_progress(vm.with, operation, total));
      },
      [promise](const outcome<void>& done) { answer_step(promise, done); });
}

void undo_mirror(const instance_ptr& me, const saga_step& step, const undo_promise& promise) {
  if (!is_same_process(*me, step)) return promise.deliver();
  on_blocking_thread(
      me->self, me->with,
      [vm = moving_vm{me}, pool = recorded_pool(*me)]() -> outcome<void> {
        vm.states().stop_mirror(vm.who.key, true);
        vm.leave_fence_unless(pool);
        return {};
      },
      [me, step, promise](const outcome<void>&) {
        resume_if_it_ran(me, step, [promise](const outcome<void>& done) { answer(promise, done); });
      });
}

void switch_to_pool(const instance_ptr& me, const step_act& act, const step_promise& promise) {
  me->files_closed = false;
  if (!is_same_process(*me, act.step())) return promise.deliver(step_done{});
  auto switched = [me, act, promise](const outcome<root_mount>& root) {
    if (!root) return promise.deliver(root.error());
    if (is_same_process(*me, act.step())) me->volumes.root = *root;
    resume_if_it_ran(me, act.step(), [me, promise](const outcome<void>& resumed) {
      if (!resumed) return promise.deliver(resumed.error());
      follow_record(me, [me, promise] { promise.deliver(step_done{result_with(me, "")}); });
    });
  };
  on_blocking_thread(
      me->self, me->with,
      [vm = moving_vm{me}, pool = std::string{act.arg("pool")}]() -> outcome<root_mount> {
        auto change = vm.change_to(pool);
        auto done = change.and_then([&](auto& to) { return vm.states().switch_volume(vm.who.key, to); });
        vm.leave_fence_unless(pool);
        if (done) return change->to;
        // It must not write to the old volume again.
        TRY(vm.with.machines.kill(vm.who.key, vm.who.leader));
        return fail(done.error().code, "The VM has moved, but was stopped: " + done.error().message);
      },
      switched);
}

} // namespace troupe
