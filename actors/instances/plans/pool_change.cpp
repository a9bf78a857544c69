#include "actors/instances/plans/pool_change.hpp"

#include "messages/pool_change.capnp.h"

namespace troupe {

std::string process_name_in(const status_record& status) {
  const auto fields = status.view();
  return std::to_string(fields->getMonitor()) + ':' + std::to_string(fields->getMonitorStart());
}

void add_pool_change(saga& plan, const instance_facts& me, const std::string& pool) {
  auto step = [&](const char* kind) {
    return typed_step<mail::PoolChangeStep>(kind, [&](mail::PoolChangeStep::Builder args) {
      args.setProject(me.project);
      args.setName(me.name);
      args.setPool(pool);
      args.setProcess(process_name_in(me.status));
      args.setWakes(me.state == instance_state::RUNNING ? "true" : "false");
    });
  };
  plan.before.insert(plan.before.begin(), step_of(me, "instance.close")); // its templates must not change either
  plan.before.push_back(step("instance.mirror"));
  plan.after.insert(plan.after.begin(), step("instance.switch"));
}

} // namespace troupe
