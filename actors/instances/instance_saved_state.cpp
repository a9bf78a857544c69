#include "actors/instances/instance_saved_state.hpp"

#include "actors/config/device_options.hpp"
#include "actors/config/instance_kinds.hpp"
#include "actors/config/project_keys.hpp"
#include "actors/instances/instance_status.hpp"
#include "actors/messaging/ask.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/records/location.hpp"
#include "actors/storage/pools.hpp"
#include "backends/host/replace_file.hpp"
#include "backends/instance/qemu/machine_arguments.hpp"
#include "backends/storage/storage_driver.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

#include <caf/event_based_actor.hpp>
#include <fcntl.h>
#include <sys/stat.h>

namespace troupe {
namespace {

constexpr const char* file_name = "/state";
constexpr const char* part_name = "/state.part"; // until all of it is on the disk
constexpr size_t entropy_bytes = 64;

void remove_files(const root_mount& root) {
  for (auto* name : {part_name, file_name}) ::unlink((root.path + name).c_str());
}

outcome<void> save_to(machine_states& states, const std::string& key, const root_mount& root) {
  auto part = root.path + part_name, whole = root.path + file_name;
  ::unlink(part.c_str());
  unique_fd file{::open(part.c_str(), O_RDWR | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600)};
  if (!file) return fail_errno(errno, "Cannot create the file for the virtual machine's state");
  if (auto saved = states.save(key, file); !saved) return saved;
  if (::fsync(file.get()) != 0 || ::rename(part.c_str(), whole.c_str()) != 0)
    return fail_errno(errno, "Cannot write the virtual machine's state");
  return sync_folder(root.path);
}

// The machine's volume, then `work` on a blocking thread, then `then` back here.
void with_volume(const instance_ptr& me, std::function<outcome<void>(const root_mount&)> work,
                 std::function<void(outcome<void>)> then) {
  auto spec = me->spec();
  if (!spec) return then(fail(fault::not_found, "Instance not found"));
  auto located = [me, work, then](const outcome<root_mount_ptr>& root) {
    if (!root) return then(tl::unexpected{root.error()});
    on_blocking_thread(
        me->self, me->with, [work, root = *root] { return work(*root); }, then);
  };
  auto pool = spec->read([](auto s) { return text(s.getPool()); });
  ask<mount_reply>(me->self, me->with.find(role::pools), borrow_volume{pool, volume_named(me->volume())}, located);
}

// It goes on, if it is there.
outcome<void> let_go_on(instance_driver& driver, const std::string& key) {
  auto found = driver.find(key);
  if (!found) return tl::unexpected{found.error()};
  return *found ? driver.unfreeze(key) : outcome<void>{};
}

} // namespace

outcome<void> check_savable(const instance_data& me, schema::InstanceSpec::Reader is) {
  if (!me.is_machine())
    return fail(fault::unsupported, "The state of containers is not saved: " + std::string{no_container_states});
  if (me.now != instance_state::RUNNING)
    return fail(fault::wrong_state, is_down(me) ? "The instance is not running: it has no state to save"
                                                : std::string{words_of(me.now).refusal});
  if (!is_true(get(expand(me.with.db.read(), is).config, "migration.stateful")))
    return fail(fault::invalid, "Saving the state of a virtual machine requires migration.stateful=true");
  for (auto& [name, device] : me.live.devices)
    if (device_type_of(device).is_passthrough(device))
      return fail(
          fault::unsupported,
          "Device \"" + name +
              "\": the state of a VM cannot be saved while it has hardware of the host; remove the device first");
  for (auto& [name, device] : me.live.devices)
    if (is_folder(device))
      return fail(fault::unsupported, "Device \"" + name +
                                          "\": the state of a virtual machine cannot be saved while it shares a host "
                                          "directory; remove the device first");
  return {};
}

outcome<void> plan_stateful_stop(const instance_data& me, saga& plan) {
  auto records = me.with.db.read();
  auto spec = load<schema::InstanceSpec>(records, table::instances, me.id());
  if (!spec) return fail(fault::not_found, "Instance not found");
  if (auto good = spec->read([&](auto is) { return check_savable(me, is); }); !good) return good;
  if (spec->read([](auto is) { return is.getEphemeral(); }))
    return fail(fault::invalid, "An ephemeral instance cannot be stopped statefully: it is deleted when it stops");
  plan.before = {step_of(me, "instance.save")};
  plan.commit.conditions.push_back(unchanged(records, table::instances, me.id()));
  plan.commit.writes.push_back(put_record(me, changed(*spec, [](auto b) { b.setStateful(true); })));
  // It has not run since its state was saved, and does not any more.
  plan.after = {step_of(me, "instance.halt", {{"force", "true"}, {"action", "stop"}, {"saved", "true"}})};
  return {};
}

outcome<unique_fd> take_state(const root_mount& root, bool wanted) {
  if (!wanted) {
    remove_files(root);
    return unique_fd{};
  }
  auto path = root.path + file_name;
  if (struct stat facts{}; ::lstat(path.c_str(), &facts) == 0 && !S_ISREG(facts.st_mode)) // sent by another server
    return fail(fault::not_found, "The saved state of the instance is not a regular file; start it again to boot");
  unique_fd file{::open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_CLOEXEC)};
  if (file) return file;
  if (errno == ENOENT)
    return fail(fault::not_found, "The saved state of the instance is missing; start it again to boot");
  return fail_errno(errno, "Cannot open the saved state of the instance");
}

outcome<void> become_itself(machine_states& states, const boot_plan& plan, const unique_fd& state) {
  auto owner = states.owner_of(state);
  if (!owner) return tl::unexpected{owner.error()};
  if (*owner == plan.uuid) return {};
  remove_files(plan.root);
  machine_identity who{plan.name, plan.uuid, random_hex(entropy_bytes), {}};
  for (auto& nic : plan.nics) who.cards.push_back(nic.device);
  return states.wake_as(plan.key, who).or_else([](const error& why) -> outcome<void> {
    return fail(fault::not_found,
                "Cannot resume from the saved state of another VM; start it again to boot: " + why.message);
  });
}

void forget_state(const instance_ptr& me) {
  auto records = me->with.db.read();
  auto spec = own_instance(records, me->id());
  if (!spec || !spec->read([](auto is) { return is.getStateful(); })) return;
  batch change{{unchanged(records, table::instances, me->id())}};
  change.writes.push_back(put_record(*me, changed(*spec, [](auto b) { b.setStateful(false); })));
  propose_quietly(me->self, me->with, change);
}

void save_machine(const instance_ptr& me, step_promise promise) {
  if (!move(me, trigger::freeze))
    return promise.deliver(error{fault::wrong_state, std::string{words_of(me->now).refusal}});
  with_volume(
      me,
      [&driver = me->driver(), &with = me->with, key = me->key(), spec = me->spec(), volume = me->volume(),
       config = me->live.config](const root_mount& root) -> outcome<void> {
        auto* states = machine_states::of(driver);
        if (!states) return fail(fault::unsupported, "The state of containers cannot be saved");
        auto pool = TRY(await_driver(with, spec->read([](auto s) { return text(s.getPool()); })));
        qemu::machine_host host;
        host.memory = static_cast<uint64_t>(sysconf(_SC_PHYS_PAGES)) * static_cast<uint64_t>(sysconf(_SC_PAGESIZE));
        TRY(pool->reserve_files(volume_named(volume), TRY(qemu::machine_memory(config, host))));
        return save_to(*states, key, root);
      },
      [me, promise](const outcome<void>& saved) {
        if (!saved) return promise.deliver(saved.error()); // it goes on when this is undone
        move(me, trigger::frozen);
        me->status = status_now(me);
        promise.deliver(step_done{result_with(me, "")});
      });
}

void wake_machine(const instance_ptr& me, std::function<void(outcome<void>)> then) {
  with_volume(
      me,
      [&driver = me->driver(), key = me->key()](const root_mount& root) {
        auto awake = let_go_on(driver, key);
        if (awake) remove_files(root); // from now on it is a state of the past
        return awake;
      },
      [me, then](const outcome<void>& awake) {
        if (awake && (me->now == instance_state::FREEZING || me->now == instance_state::FROZEN)) {
          enter(me, instance_state::RUNNING);
          me->status = status_now(me);
        }
        then(awake);
      });
}

outcome<std::optional<copied_machine>> find_copied(const snapshot& records, schema::InstanceSpec::Reader is) {
  copied_machine it{text(is.getProject()), text(is.getName())};
  it.is_vm = is.getType() == schema::InstanceType::VIRTUAL_MACHINE;
  auto status = load<schema::InstanceStatus>(records, table::statuses, in_project(it.project, it.name));
  auto now = status.value_or(status_record{}).read([](auto s) { return s.getState(); });
  if (now == instance_state::STOPPED || now == instance_state::FROZEN || now == instance_state::ERROR)
    return std::nullopt;
  if (now != instance_state::RUNNING && it.is_vm) return fail(fault::wrong_state, std::string{words_of(now).refusal});
  auto pool = load<schema::PoolSpec>(records, table::pools, view(is.getPool()));
  it.at_once = pool && traits_of(pool->read([](auto p) { return text(p.getDriver()); })).snapshots;
  return it;
}

void copy_at_rest(saga& plan, const std::optional<copied_machine>& from, saga_step copy) {
  bool still = from && (!from->at_once || copy.args.contains("from_pool"));
  if (!from || (!from->is_vm && !still)) return plan.before.push_back(std::move(copy));
  config_map whom{{"project", from->project}, {"name", from->name}};
  if (still) whom.emplace("still", "true");
  plan.before.push_back({"instance.hold", whom});
  plan.before.push_back(std::move(copy));
  plan.before.push_back({"instance.release", whom});
}

namespace {

// Without an agent the copy is what a power cut would leave, which file systems are made for.
void tell_of_hold(const std::string& id, const char* what, const outcome<void>& done) {
  if (!done) log().info("Instance {}: its disks were not {}: {}", id, what, done.error().message);
}

void retry_waiting(const instance_ptr& me) {
  for (auto& request : std::exchange(me->when_released, {})) request();
}

void set_container_frozen(const instance_ptr& me, bool frozen, const std::function<void(outcome<void>)>& then) {
  me->freezer_changes = true;
  on_blocking_thread(
      me->self, me->with,
      [&driver = me->driver(), key = me->key(), frozen] {
        return frozen ? driver.freeze(key) : let_go_on(driver, key);
      },
      [me, then](const outcome<void>& done) {
        me->freezer_changes = false;
        then(is_down(*me) ? outcome<void>{} : done); // one that has exited meanwhile is at rest, too
        retry_waiting(me);
      });
}

// The container's state stays Running, so that clients notice nothing but the delay.
void hold_container(const instance_ptr& me, const std::string& operation, const step_promise& promise) {
  if (me->freezer_changes) return me->when_released.push_back([=] { hold_container(me, operation, promise); });
  auto held = [promise](const outcome<void>& done) { answer_step(promise, done); };
  bool first = me->still_for.empty();
  if (first && me->now != instance_state::RUNNING) return held({});
  me->still_for.insert(operation);
  first ? set_container_frozen(me, true, held) : held({});
}

void release_container(const instance_ptr& me, const std::string& operation,
                       const std::function<void(outcome<void>)>& then) {
  if (me->freezer_changes) return me->when_released.push_back([=] { release_container(me, operation, then); });
  me->still_for.erase(operation);
  if (!me->still_for.empty()) return then({});
  set_container_frozen(me, false, [me, then](const outcome<void>& done) {
    if (done && me->now == instance_state::FROZEN) enter(me, instance_state::RUNNING); // as a new daemon has found it
    then(done);
  });
}

} // namespace

void hold_disks(const instance_ptr& me, const std::string& operation, bool still, step_promise promise) {
  if (!me->is_machine()) return hold_container(me, operation, promise);
  bool stops = still && me->now == instance_state::RUNNING;
  if (still && !stops && me->now != instance_state::FROZEN)
    return promise.deliver(error{fault::wrong_state, std::string{words_of(me->now).refusal}});
  if (stops) move(me, trigger::freeze);
  if (stops || !me->still_for.empty()) me->still_for.insert(operation); // else somebody has frozen it for himself
  on_blocking_thread(
      me->self, me->with,
      [&driver = me->driver(), key = me->key(), id = me->id(), still, stops]() -> outcome<void> {
        if (!still || stops) tell_of_hold(id, "frozen for a copy", machine_states::of(driver)->hold_writes(key));
        return stops ? driver.freeze(key) : outcome<void>{};
      },
      [me, stops, promise](const outcome<void>& done) {
        if (!done) return promise.deliver(done.error());
        if (stops) move(me, trigger::frozen);
        promise.deliver(step_done{});
      });
}

void release_disks(const instance_ptr& me, const std::string& operation, bool still,
                   std::function<void(outcome<void>)> then) {
  if (!me->is_machine()) return release_container(me, operation, then);
  me->still_for.erase(operation);
  bool goes_on =
      still && me->still_for.empty() && (me->now == instance_state::FROZEN || me->now == instance_state::FREEZING);
  if (still && !goes_on) return then({});
  on_blocking_thread(
      me->self, me->with,
      [&driver = me->driver(), key = me->key(), id = me->id(), goes_on]() -> outcome<void> {
        if (auto awake = goes_on ? let_go_on(driver, key) : outcome<void>{}; !awake) return awake;
        tell_of_hold(id, "frozen until the end of the copy", machine_states::of(driver)->release_writes(key));
        return {};
      },
      [me, goes_on, then](const outcome<void>& done) {
        if (done && goes_on && (me->now == instance_state::FREEZING || me->now == instance_state::FROZEN))
          enter(me, instance_state::RUNNING);
        then(done);
      });
}

} // namespace troupe
