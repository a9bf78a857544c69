#pragma once

#include "actors/instances/plans/instance_plans.hpp"
#include "actors/records/instance_records.hpp"

namespace troupe {

/// A copy of `from` as a snapshot called `name` with a volume of its own.
snapshot_record make_snapshot(schema::InstanceSpec::Reader from, std::string_view name, int64_t expires_at,
                              int64_t last_used_at);

/// To the instance: rename, delete or edit one of its snapshots.
struct change_snapshot : command<mail::ChangeSnapshot, operation_record> {
  change_snapshot(mail::Edit verb, std::shared_ptr<const header> by, const std::string& name,
                  const std::string& new_name = {}, const std::string& etag = {}, int64_t expires_at = 0,
                  std::string_view disk_volumes_mode = {})
      : command{[&](auto m) {
                  m.setVerb(verb);
                  m.setName(name);
                  m.setNewName(new_name);
                  m.setEtag(etag);
                  m.setExpiresAt(expires_at);
                  m.setDiskVolumesMode(std::string{disk_volumes_mode});
                },
                std::move(by)} {}
};

outcome<std::shared_ptr<saga>> plan_snapshot(const instance_facts& me, const envelope<schema::SnapshotsPost>& request);
outcome<std::shared_ptr<saga>> plan_snapshot_change(const instance_facts& me, const change_snapshot& request);
/// The instance as it was: its volume, config, devices and profiles. What runs is stopped and started again.
outcome<std::shared_ptr<saga>> plan_restore(const instance_facts& me, const envelope<schema::UpdateInstance>& request);

/// That snapshot, its volume and the word of it.
void remove_snapshot(saga& plan, const snapshot& records, const instance_facts& me, const header& head,
                     const snapshot_record& taken);
/// What becomes of the snapshots when their instance goes.
void forget_snapshots(saga& plan, const snapshot& records, const instance_facts& me);

} // namespace troupe
