#include "actors/cluster/takeover_steps.hpp"

#include "actors/instances/host/instance_fence.hpp"
#include "actors/messaging/actor_fibers.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/readiness.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/location.hpp"
#include "actors/records/names.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/volume_taking.hpp"
#include "backends/storage/shared_volumes.hpp"
#include "messages/instance_steps.capnp.h"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>

namespace troupe {
namespace {

struct volume_takeover {
  bool is_custom;
  std::string key; // of the instance or custom volume
  std::string pool;
  std::vector<std::string> holders, volumes;

  volume_id main_volume() const { return volume_named(volumes.at(0)); }
};

volume_takeover takeover_in(const saga_step& step) {
  const auto args = arguments_of<mail::TakeoverStep>(step);
  const bool is_custom = is_true(view(args->getCustom()));
  const volume_place place{args->getProject(), args->getPool(), args->getName()};
  return {is_custom, is_custom ? place.key() : in_project(place.project, place.name), place.pool,
          words_of(view(args->getHolders())), words_of(view(args->getVolumes()))};
}

std::string own_holder(const services& with, const std::string& pool) {
  const auto records = with.db.read();
  return holder_of(records, own_member(records), pool);
}

/// Blocks.
outcome<driver_ptr> shared_pool_driver(const services& with, const std::string& pool) {
  auto driver = TRY(await_driver(with, pool));
  if (!driver->shared()) return fail(fault::unsupported, "The instance's storage pool is not shared");
  return driver;
}

/// Blocks.
outcome<void> check_volumes_reachable(const services& with, const volume_takeover& takeover) {
  const auto driver = TRY(shared_pool_driver(with, takeover.pool));
  const auto own = own_holder(with, takeover.pool);
  // The target of a live migration from here was lost before it had destroyed this member's twin.
  if (std::ranges::contains(takeover.holders, own))
    TRY(driver->destroy_twin(own, takeover.holders.front(), takeover.main_volume()));
  return driver->shared()->check_takeover(takeover.holders, takeover.main_volume());
}

/// Blocks.
outcome<void> take_volumes_over(const services& with, const volume_takeover& takeover) {
  const auto driver = TRY(shared_pool_driver(with, takeover.pool));
  const auto own = own_holder(with, takeover.pool);
  const auto custom = takeover.is_custom ? own_volume(with.db.read(), takeover.key) : std::nullopt;
  const auto volumes = custom ? volume_with_snapshots(with.db.read(), *custom) : takeover.volumes;
  for (const auto& volume : volumes) TRY(driver->shared()->take_over(takeover.holders, volume_named(volume)));
  for (const auto& holder : takeover.holders) TRY(driver->destroy_twin(holder, own, takeover.main_volume()));
  return {};
}

outcome<step_done> run_reach(services& with, const volume_takeover& takeover) {
  if (!is_clustered(with.db.read())) return step_done{};
  if (fence_of(with.dir).is_closed()) return fail(fault::unavailable, "This member has no lease either");
  return as_step_reply(run_blocking(with.blocking, [&] { return check_volumes_reachable(with, takeover); }));
}

bool is_recorded_here(const snapshot& records, const volume_takeover& takeover) {
  if (!is_clustered(records)) return false; // a removed server never learns where it has gone since
  return takeover.is_custom ? own_volume(records, takeover.key).has_value()
                            : own_instance(records, takeover.key).has_value();
}

// A daemon that completes this after a crash may have old records, and must not take what has moved on since.
outcome<step_done> run_take(services& with, const volume_takeover& takeover) {
  with.ready->wait_until([&] {
    return !is_clustered(with.db.read()) || (with.cluster->now().current && !fence_of(with.dir).is_closed());
  });
  if (!is_recorded_here(with.db.read(), takeover)) return step_done{};
  TRY(run_blocking(with.blocking, [&] { return take_volumes_over(with, takeover); }));
  step_result result;
  result.more.writes.push_back(erase(table::counters, takeover_note(takeover.key)));
  return step_done{result};
}

step_done end_replacement(const snapshot& records, const saga_step& step) {
  const auto args = arguments_of<mail::ReplacedStep>(step);
  const auto key = in_project(view(args->getProject()), view(args->getName()));
  step_result result;
  if (own_instance(records, key) && records.get(table::counters, replacement_note(key)) == view(args->getBy()))
    result.more.writes.push_back(erase(table::counters, replacement_note(key)));
  return step_done{result};
}

} // namespace

outcome<step_done> run_takeover_step(services& with, const saga_step& step) {
  if (step.kind == "instance.replaced") return end_replacement(with.db.read(), step);
  return step.kind == "instance.take" ? run_take(with, takeover_in(step)) : run_reach(with, takeover_in(step));
}

} // namespace troupe
