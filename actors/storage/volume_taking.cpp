#include "actors/storage/volume_taking.hpp"

#include "actors/records/backup_locations.hpp"
#include "actors/records/cluster_features.hpp"
#include "actors/records/leases.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/volume_backup.hpp"
#include "actors/storage/volume_plans.hpp"
#include "actors/storage/volume_snapshots.hpp"
#include "messages/instance_steps.capnp.h"

namespace troupe {

saga_step release_step(const std::string& pool, const std::string& volume) {
  return typed_step<mail::AcquireVolume>("volume.release", [&](mail::AcquireVolume::Builder step) {
    step.setPool(pool);
    step.setKind(volume_named(volume).kind);
    step.setName(volume_named(volume).name);
  });
}

saga_step release_step(const volume_record& record) {
  auto where = place_of(record);
  return release_step(where.pool, where.volume(content_of(record)));
}

saga_step evict_step(const snapshot& records, member_id lost, const std::string& pool) {
  return typed_step<mail::EvictStep>("pool.evict", [&](mail::EvictStep::Builder step) {
    step.setPool(pool);
    step.setHolder(holder_of(records, lost, pool));
  });
}

void take_after_commit(saga& plan, const snapshot& records, const volume_record& record) {
  auto where = place_of(record);
  auto holders = possible_holders(records, member_of(record), where.pool, where.key());
  plan.commit.writes.push_back({table::counters, takeover_note(where.key()), holders});
  plan.after.push_back(typed_step<mail::TakeoverStep>("instance.take", [&](mail::TakeoverStep::Builder step) {
    step.setProject(where.project);
    step.setName(where.name);
    step.setCustom("true");
    step.setPool(where.pool);
    step.setHolders(holders);
    step.setVolumes(where.volume(content_of(record)));
  }));
}

void add_volume_taking(saga& plan, const snapshot& records, const volume_record& record) {
  auto where = place_of(record);
  take_after_commit(plan, records, record);
  plan.before.push_back({"instance.reach", plan.after.back().args});
  plan.commit.conditions.push_back(unchanged(records, table::custom_volumes, where.key()));
  plan.commit.writes.push_back(
      put(table::custom_volumes, where.key(), changed(record, [&](auto v) { v.setLocation(own_location(records)); })));
  auto from = shown_location(records, location_of_member(member_of(record)));
  add_volume_event(plan, where, "storage-volume-updated", {{"from", from}, {"to", own_name(records, {})}});
  leave_backup_files(plan.commit, records, {table::custom_volumes, where.key()});
}

std::vector<std::string> volume_with_snapshots(const snapshot& records, const volume_record& record) {
  std::vector out{place_of(record).volume(content_of(record))};
  for (auto& each : snapshots_of(records, place_of(record))) out.push_back(volume_of(each));
  return out;
}

outcome<void> check_no_backups(const snapshot& records, const volume_record& record) {
  auto where = place_of(record);
  if (backups_of(records, where).empty() || all_members_have_format(records, handover_format)) return {};
  return fail(fault::in_use, "The storage volume \"" + where.name +
                                 "\" has backups, so its move needs a newer release on all members");
}

} // namespace troupe
