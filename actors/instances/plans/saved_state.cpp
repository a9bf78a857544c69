#include "actors/instances/plans/saved_state.hpp"

#include "actors/config/device_options.hpp"
#include "actors/config/instance_kinds.hpp"
#include "backends/storage/storage_driver.hpp"
#include "messages/config_key.hpp"

namespace troupe {

outcome<void> check_savable(const instance_facts& me, schema::InstanceSpec::Reader is) {
  if (!me.is_vm())
    return fail(fault::unsupported, "The state of containers is not saved: " + std::string{no_container_states});
  if (me.state != instance_state::RUNNING)
    return fail(fault::wrong_state, is_down(me.state) ? "The instance is not running: it has no state to save"
                                                      : std::string{words_of(me.state).refusal});
  if (!is_true(get(expand(me.services.db.read(), is).config, "migration.stateful")))
    return fail(fault::invalid, "Saving the state of a virtual machine requires migration.stateful=true");
  for (auto& [name, device] : me.live_devices)
    if (device_type_of(device).is_passthrough(device))
      return fail(
          fault::unsupported,
          "Device \"" + name +
              "\": the state of a VM cannot be saved while it has hardware of the host; remove the device first");
  for (auto& [name, device] : me.live_devices)
    if (is_folder(device))
      return fail(fault::unsupported, "Device \"" + name +
                                          "\": the state of a virtual machine cannot be saved while it shares a host "
                                          "directory; remove the device first");
  return {};
}

outcome<void> plan_stateful_stop(const instance_facts& me, saga& plan) {
  auto records = me.services.db.read();
  auto spec = load<schema::InstanceSpec>(records, table::instances, me.id());
  if (!spec) return fail(fault::not_found, "Instance not found");
  if (auto good = spec->read([&](auto is) { return check_savable(me, is); }); !good) return good;
  if (spec->read([](auto is) { return is.getEphemeral(); }))
    return fail(fault::invalid, "An ephemeral instance cannot be stopped statefully: it is deleted when it stops");
  plan.before = {step_of(me, "instance.save")};
  plan.commit.conditions.push_back(unchanged(records, table::instances, me.id()));
  plan.commit.writes.push_back(put_record(me, changed(*spec, [](auto b) { b.setStateful(true); })));
  // It has not run since its state was saved, and does not any more.
  plan.after = {halt_step(me.target(), forced_stop)};
  return {};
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
  const to_instance whom{from->project, from->name};
  plan.before.push_back(hold_step("instance.hold", whom, still));
  plan.before.push_back(std::move(copy));
  plan.before.push_back(hold_step("instance.release", whom, still));
}

} // namespace troupe
