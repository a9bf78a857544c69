#include "actors/config/application.hpp"
#include "actors/instances/conditions.hpp"
#include "actors/instances/guest_observer.hpp"
#include "actors/instances/host/application_boot.hpp"
#include "actors/instances/host/host_change.hpp"
#include "actors/instances/host/instance_fence.hpp"
#include "actors/instances/instance_adapt.hpp"
#include "actors/instances/instance_files.hpp"
#include "actors/instances/instance_guest.hpp"
#include "actors/instances/instance_halt.hpp"
#include "actors/instances/instance_saved_state.hpp"
#include "actors/instances/instance_status.hpp"
#include "actors/instances/instance_undo.hpp"
#include "actors/instances/lxcfs.hpp"
#include "actors/instances/migrated_vm.hpp"
#include "actors/instances/nic_upkeep.hpp"
#include "actors/instances/plans/instance_receive.hpp"
#include "actors/instances/plans/recorded_idmap.hpp"
#include "actors/instances/pool_change.hpp"
#include "actors/messaging/ask.hpp"
#include "actors/messaging/pool_drivers.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/projects/device_conflicts.hpp"
#include "actors/records/event_cause.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/lifecycle_event.hpp"
#include "actors/records/location.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/project_shares.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/transfer_steps.hpp"
#include "backends/instance/qemu/guest_hardware.hpp"
#include "backends/storage/ids/disk_ids.hpp"
#include "messages/far_time.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <caf/event_based_actor.hpp>
#include <poll.h>

namespace troupe {
namespace {

struct booted {
  boot_result alive;
  expansion live;
  id_range ids;
  forwarders forwarding;
  instance_volumes volumes;
  config_map config; // expanded
  config_map found_defaults;
};
using boot_outcome = outcome<std::shared_ptr<booted>>;

// ---- boot

struct boot_request {
  std::shared_ptr<const header> head;
  std::string operation, action;
  bool from_state = false; // that was saved; it stands still then
  step_promise promise;
  std::optional<spec_record> arriving = {}; // its record to be: it comes from another server, running
};

bool may_pass(const error& why) {
  return why.code == fault::unavailable || why.code == fault::busy || why.code == fault::precondition;
}

void boot_failed(const instance_ptr& me, const boot_request& request, error why) {
  move(me, trigger::failed);
  if (why.code != fault::wrong_state) detach_nics(me, possible_nics(*me)); // else it runs
  if (!request.from_state || why.code == fault::not_found) forget_state(me);
  if (!may_pass(why)) set_gone_down(me, false);
  auto used_at = me->status.read([](auto s) { return s.getLastUsedAt(); });
  me->status = changed(status_now(me), [&](schema::InstanceStatus::Builder status) {
    status.setLastUsedAt(used_at);
    if (!me->boot_abandoned) status.setStartError(why.message);
  });
  if (!me->boot_abandoned && !request.arriving) {
    auto event = lifecycle_event(*request.head, "instance", me->name, "instance-start-failed", me->url(),
                                 {{"error", why.message}});
    auto ancestors = ancestors_of_parent(me->with.db.read(), *request.head);
    if (!request.head->parent.empty()) ancestors.insert(ancestors.begin(), request.head->parent);
    me->untold.push_back(changed(event, [&](schema::Event::Builder e) {
      e.setOperation(request.operation);
      if (!ancestors.empty()) fill(e.initAncestors(count(ancestors)), ancestors);
    }));
  }
  if (std::exchange(me->boot_abandoned, false)) { // which is what a forced stop wanted
    me->halting.deliver(step_done{result_with(me, "")});
    me->halting = {};
    me->halt_forced = false;
  }
  close_guest_door(me, [promise = request.promise, why] { promise.deliver(why); });
}

void record_machine_type(const instance_ptr& me, const std::string& type, config_map& config) {
  constexpr warning_kind changed_type{"Machine type of a VM has changed", schema::Warning::Severity::LOW};
  if (auto former = std::exchange(config[qemu::machine_type_key], type); !former.empty() && former != type)
    raise_warning(me->with, changed_type, me->project, me->url(),
                  "It has started as " + type + " instead of " + former);
}

// After a start, the pending template is applied, a saved state is obsolete, and the files may have been shifted.
void add_record_after_boot(const instance_ptr& me, const booted& boot, batch& to) {
  auto records = me->with.db.read();
  auto spec = own_instance(records, me->id());
  if (!spec) return;
  auto config = spec->read([](auto s) { return to_map(s.getConfig()); });
  auto before = config;
  config.erase("volatile.apply_template");
  config.insert(boot.found_defaults.begin(), boot.found_defaults.end());
  if (!boot.alive.machine_type.empty()) record_machine_type(me, boot.alive.machine_type, config);
  auto maps = maps_of(boot.ids, get(me->live.config, "raw.idmap"));
  record_disk_idmap(config, maps && me->volumes.root.shifted_on_disk ? idmap_json(*maps) : "");
  if (config == before && !spec->read([](auto s) { return s.getStateful(); })) return;
  if (is_clustered(records)) // another member may take it over meanwhile
    to.conditions.push_back(unchanged(records, table::instances, me->id()));
  to.writes.push_back(put_record(*me, changed(*spec, [&](schema::InstanceSpec::Builder s) {
    fill(s.initConfig(static_cast<unsigned>(config.size())), config);
    s.setStateful(false);
  })));
}

// A failover starts what was reported as running, so such a start succeeds only together with its report.
void add_report_for_failover(const instance_ptr& me, batch& to) {
  auto records = me->with.db.read();
  auto spec = find_lease(records, own_member(records)) ? me->spec() : std::nullopt;
  auto pool = spec ? me->with.pools->find(spec->read([](auto s) { return text(s.getPool()); })) : nullptr;
  if (!pool || pool->shared() == nullptr) return;
  to.conditions.push_back({table::instances, me->id(), std::string{spec->bytes()}});
  to.writes.push_back(put(table::reports, report_key(own_location(records), table::statuses, me->id()), me->status));
}

void boot_done(const instance_ptr& me, const boot_request& request, boot_outcome outcome) {
  if (!outcome) return boot_failed(me, request, std::move(outcome.error()));
  auto& [alive, live, ids, forwarding, volumes, config, found_defaults] = **outcome;
  me->start_is_open = is_application(config);
  watch(me, alive);
  move(me, trigger::started);
  if (request.arriving) enter(me, instance_state::FROZEN); // until its sender knows
  me->live = live;
  me->booted = live.devices;
  watch_optional_nodes(me);
  me->forwarding = forwarding;
  me->volumes = volumes;
  me->status = with_life(*me, changed(status_now(me, &alive), [&r = ids](schema::InstanceStatus::Builder s) {
    s.setIdmapBase(r.host);
    s.setIdmapSize(r.size);
  }));
  note_boot_config(me, config);
  renew_conditions(me, config);
  if (request.arriving || request.from_state) note_resumed_guest(me);
  auto result = result_with(me, *request.head, request.action == "restart" ? "instance-restarted" : "instance-started");
  if (!request.arriving) add_record_after_boot(me, **outcome, result.more);
  if (request.action == "start" && !request.arriving) add_report_for_failover(me, result.more);
  if (me->boot_abandoned) {
    me->boot_abandoned = false;
    send_later(me->self, std::chrono::seconds{force_patience}, halt_timeout{me->life, true});
    auto leader = me->status.read([](auto s) { return s.getLeader(); });
    on_urgent_thread(
        me->self, me->with, [&driver = me->driver(), key = me->key(), leader] { return driver.kill(key, leader); },
        [](const auto&) {}); // the timeout above handles a failure
  }
  request.promise.deliver(step_done{result});
  keep_up_nics(me);
  if (request.arriving) return;
  resolve_warning(me->with, warnings::autostart_failed, me->project, me->url());
  follow_record(me, [] {});                       // a profile may have changed while it started
  renew_lxcfs(me);                                // which may have begun anew meanwhile
  if (me->is_machine()) refresh_disks(me, [] {}); // who is inside may have begun before we had its start on record
}

// What is behind a boot failed: nothing of it stays.
void end_boot(services& with, const boot_plan& plan, boot_result& alive, const host_change& behind) {
  auto& key = plan.key;
  auto& driver = with.driver(behind.type);
  static_cast<void>(driver.kill(key, alive.leader));
  pollfd end{alive.monitor_pidfd.get(), POLLIN, 0};
  poll(&end, 1, 30'000);
  std::vector<nic_link> links;
  for (auto& nic : nics_of(behind.to)) links.push_back(link_of(nic, behind.table));
  remove_links(links);
  end_tpms(with, key, behind.to.devices);
  clear_host_of(behind.to, behind.table);
  driver.sweep(key);
}

boot_outcome boot_now(services& with, const spec_record& spec, const root_mount& root, const std::string& guest_dir,
                      const boot_request& request, host_change behind) {
  auto planned = make_boot_plan(with, spec, root);
  if (!planned) return tl::unexpected{planned.error()};
  auto& plan = planned->plan;
  plan.guest_dir = guest_dir;
  auto application = TRY(prepare_application(with, *planned));
  behind.to = live_part(planned->effective);
  if (auto own = get(plan.config, "raw.idmap"); !own.empty()) behind.to.config.emplace("raw.idmap", own);
  behind.type = spec.read([](auto s) { return s.getType(); });
  unique_fd state;
  if (behind.type == schema::InstanceType::VIRTUAL_MACHINE) {
    auto taken = take_state(root, request.from_state);
    if (!taken) return tl::unexpected{taken.error()};
    state = std::move(*taken);
  }
  auto ready = prepare_host(behind.to, behind.table);
  // The source of a live migration still answers for the addresses.
  if (ready) ready = prepare_routed_nics(plan, behind, !request.arriving);
  if (ready) ready = make_taps(plan, behind);
  if (ready) ready = take_hardware(with, behind, plan);
  if (!ready) {
    clear_host_of(behind.to, behind.table);
    return tl::unexpected{ready.error()};
  }
  auto& driver = with.driver(behind.type);
  auto alive = request.arriving ? machine_states::of(driver)->start_arriving(plan)
               : state          ? machine_states::of(driver)->start_from(plan, state)
                                : driver.start(plan);
  for (auto& nic : plan.nics) nic.queues.clear(); // the machine has them now
  if (!alive) {
    clear_host_of(behind.to, behind.table);
    return tl::unexpected{alive.error()};
  }
  behind.who = {plan.key, alive->leader, with_mapped_root(plan.ids, get(plan.config, "raw.idmap"))};
  auto forwarding = complete_host(with, behind);
  if (!forwarding) {
    end_boot(with, plan, *alive, behind);
    return tl::unexpected{forwarding.error()};
  }
  if (auto own = application ? application->socket.launch(application->request, *alive)
                 : state     ? become_itself(*machine_states::of(driver), plan, state)
                             : outcome<void>{};
      !own) {
    end_boot(with, plan, *alive, behind);
    return tl::unexpected{own.error()};
  }
  return std::make_shared<booted>(booted{std::move(*alive), behind.to, plan.ids, std::move(*forwarding),
                                         std::move(planned->volumes), std::move(planned->effective.config),
                                         application ? application->found_defaults : config_map{}});
}

// On shared storage it runs only as long as this member has its lease.
outcome<void> pass_fence(const services& with, const spec_record& spec, const std::string& key) {
  auto pool = with.pools->find(spec.read([](auto s) { return text(s.getPool()); }));
  if (pool && pool->shared()) return fence_of(with.dir).admit(key);
  fence_of(with.dir).release(key);
  return {};
}

void boot_with(const instance_ptr& me, boot_request request, const spec_record& spec, const root_mount& root,
               std::string guest_dir) {
  host_change behind;
  behind.table = table_of(*me);
  behind.forwarder_ended = restarts_forwarders(me, me->life + 1); // the life that its processes will be
  on_blocking_thread(
      me->self, me->with,
      [&with = me->with, &driver = me->driver(), spec, root, behind, guest_dir = std::move(guest_dir), request,
       repeated = request.action == "restore", id = me->id(), key = me->key()]() -> boot_outcome {
        if (repeated) { // it may have come up right before a crash, which nobody wrote down
          auto recorded = load<schema::InstanceStatus>(with.db.read(), table::statuses, id);
          auto ended = end_what_is_not_recorded(driver, key, recorded.value_or(status_record{}));
          if (!ended) return tl::unexpected{ended.error()};
        }
        auto result = pass_fence(with, spec, key).and_then([&] {
          return boot_now(with, spec, root, guest_dir, request, behind);
        });
        if (!result && result.error().code != fault::wrong_state) fence_of(with.dir).release(key); // else it runs
        return result;
      },
      [me, request](boot_outcome result) { boot_done(me, request, std::move(result)); });
}

// The names of its NICs must be known to DHCP before the first packet. The boot is planned from the record plus the
// addresses that the networks have allocated.
void boot_settled(const instance_ptr& me, const boot_request& request, const spec_record& stored) {
  auto records = me->with.db.read();
  auto pool = stored.read([](auto s) { return text(s.getPool()); });
  auto effective = stored.read([&](auto s) { return expand(records, s); });
  if (auto active = check_not_suspended(records, me->project); !active) return boot_failed(me, request, active.error());
  if (auto free = check_beside_running(records, me->id(), effective); !free)
    return boot_failed(me, request, free.error());
  attach_nics(me, nics_of(with_ports(records, effective)), {},
              [me, request, stored, pool](outcome<config_map> allocated) {
                if (!allocated) return boot_failed(me, request, allocated.error());
                auto spec = allocated->empty() ? stored : changed(stored, [&](schema::InstanceSpec::Builder s) {
                  allocated->merge(to_map(s.asReader().getConfig()));
                  fill(s.initConfig(static_cast<unsigned>(allocated->size())), *allocated);
                });
                auto located = [me, request, spec](const outcome<root_mount_ptr>& root) {
                  if (!root) return boot_failed(me, request, root.error());
                  open_guest_door(me, spec, [me, request, spec, root = *root](std::string folder) {
                    boot_with(me, request, spec, *root, std::move(folder));
                  });
                };
                ask<mount_reply>(me->self, me->with.find(role::pools), borrow_volume{pool, volume_named(me->volume())},
                                 located);
              });
}

void begin_boot(const instance_ptr& me, const boot_request& request) {
  if (auto here = check_not_elsewhere(me->with.db.read(), me->id()); !here && !request.arriving)
    return request.promise.deliver(here.error());
  if ((!request.arriving && !me->spec()) || !move(me, trigger::start))
    return request.promise.deliver(error{fault::wrong_state, std::string{words_of(me->now).refusal}});
  me->changed_by = request.operation;
  me->awaits_restart = false;
  if (request.arriving) return boot_settled(me, request, *request.arriving);
  settle_record(me, [me, request](const outcome<spec_record>& spec) {
    spec ? boot_settled(me, request, *spec) : boot_failed(me, request, spec.error());
  });
}

void boot(const instance_ptr& me, const step_act& step, step_promise promise) {
  // After a saga's commit the step is repeated after a crash. Another member may have taken the instance over since.
  if (step.arg("action") == "restore") {
    if (!own_instance(me->with.db.read(), me->id())) return promise.deliver(step_done{});
    if (me->now == instance_state::RUNNING) return promise.deliver(step_done{result_with(me, "")});
  }
  boot_request request{
      step.head,          step.operation(),          std::string{step.arg("action")}, step.arg("state") == "true",
      std::move(promise), arriving_spec(step.step())};
  if (request.arriving) me->type = schema::InstanceType::VIRTUAL_MACHINE;
  if (me->clearing > 0)
    me->when_clear.push_back([me, request] { begin_boot(me, request); });
  else
    begin_boot(me, request);
}

// ---- freeze and thaw

void change_freezer(const instance_ptr& me, const step_act& step, bool freeze, step_promise promise) {
  if (!move(me, freeze ? trigger::freeze : trigger::thaw))
    return promise.deliver(error{fault::wrong_state, std::string{words_of(me->now).refusal}});
  me->changed_by = step.operation();
  on_blocking_thread(
      me->self, me->with,
      [&driver = me->driver(), key = me->key(), freeze] { return freeze ? driver.freeze(key) : driver.unfreeze(key); },
      [me, freeze, promise, head = step.head](outcome<void> done) mutable {
        if (!done) {
          move(me, trigger::failed);
          promise.deliver(done.error());
          return;
        }
        move(me, freeze ? trigger::frozen : trigger::thawed);
        if (!freeze) after_thaw(me);
        me->status = status_now(me, nullptr);
        promise.deliver(step_done{result_with(me, *head, freeze ? "instance-paused" : "instance-resumed")});
      });
}

void wake(const instance_ptr& me, const step_act& step, const step_promise& promise) {
  // A migrated VM is usually resumed before this step of its saga. It may have been paused or saved again since.
  if (step.arg("arrived") == "true" && !me->changed_by.empty() && me->changed_by != step.operation())
    return promise.deliver(step_done{});
  wake_machine(me, [me, promise, operation = step.operation()](const outcome<void>& done) {
    if (!done) return promise.deliver(done.error());
    me->changed_by = operation;
    promise.deliver(step_done{result_with(me, "")});
  });
}

// ---- changes of what runs

void change_devices(const instance_ptr& me, const saga_step& step, step_promise promise) {
  adapt(me, from_arguments(step.args), false, {}, [me, promise](outcome<void> done) {
    if (!done) return promise.deliver(done.error());
    resolve_warning(me->with, warnings::not_applied, me->project, me->url());
    promise.deliver(step_done{result_with(me, "")});
  });
}

void run_instance_step(const instance_ptr& me, const step_act& act, const step_promise& promise) {
  auto kind = act.kind();
  if (!has_word("instance.hold instance.release instance.follow instance.mirror", kind))
    me->status_taken_by = act.operation();
  if (kind == "instance.boot")
    boot(me, act, promise);
  else if (kind == "instance.halt")
    halt(me, act, promise);
  else if (kind == "instance.freeze")
    change_freezer(me, act, true, promise);
  else if (kind == "instance.thaw")
    change_freezer(me, act, false, promise);
  else if (kind == "instance.close")
    close_files(me, promise);
  else if (kind == "instance.save")
    save_machine(me, promise);
  else if (kind == "instance.hold")
    hold_disks(me, act.operation(), holds_still(act.step()), promise);
  else if (kind == "instance.release")
    release_disks(me, act.operation(), holds_still(act.step()),
                  [promise](const outcome<void>& done) { answer_step(promise, done); });
  else if (kind == "instance.wake")
    wake(me, act, promise);
  else if (kind == "instance.mirror")
    mirror_to_pool(me, act, promise);
  else if (kind == "instance.switch")
    switch_to_pool(me, act, promise);
  else if (kind == "instance.adapt")
    change_devices(me, act.step(), promise);
  else if (kind == "instance.follow" && is_true(act.arg("disks")))
    refresh_disks(me, [promise] { promise.deliver(step_done{}); });
  else if (kind == "instance.follow")
    follow_record(me, [promise] { promise.deliver(step_done{}); });
  else
    promise.deliver(error{fault::internal, "Unknown instance step: " + kind});
}

} // namespace

step_promise perform(const instance_ptr& me, const step_act& act) {
  return in_turn(me->self, me->with, act, [me, act](const auto& promise) {
    before_step(me, act, [me, act, promise](const outcome<void>& allowed) {
      allowed ? run_instance_step(me, act, promise) : promise.deliver(allowed.error());
    });
  });
}

} // namespace troupe
