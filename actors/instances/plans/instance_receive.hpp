#pragma once

#include "actors/instances/plans/instance_plans.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/storage/transfer_steps.hpp"

namespace troupe {

// An instance that another server sends: what is decided by records. The transfer itself is the gateway's
// (gateway/migration/), which performs the steps that are made here.

/// fault::invalid, unsupported. Whether it can be reached is found out by going there.
outcome<void> check_migration(schema::InstanceSource::Reader source, schema::InstanceType type);
/// It runs on its way here. Stock clients also say `live` of a stateful snapshot, which brings a saved state.
bool comes_running(schema::CreateInstance::Reader post);

/// Receives the volume, and its snapshots unless they stay behind. `base`: a volume of the pool that it is a later
/// state of; empty: there is none.
saga_step receive_step(const to_instance& whom, const std::string& pool, const std::string& volume,
                       const std::string& size, bool with_snapshots, const std::string& base = {});
/// The same of a virtual machine that runs on the way: `spec` will be its record. Behind the commit it goes on.
void receive_running(saga& plan, const to_instance& whom, saga_step receive, const spec_record& spec);
/// Behind the commit: volumes of snapshots that were replaced go, and the sender is told of the success.
/// `live`: it runs, and stands still here until then.
saga_step settle_step(const to_instance& whom, const std::string& pool, bool live = false,
                      const std::vector<snapshot_record>& there_before = {});

/// The offer as records: each is judged as a creation with that config would be. Those that are there already (same
/// name, same second) are left out, but only among the first `kept_most`.
outcome<std::vector<snapshot_record>> judge_offer(const snapshot& records, const saga_step& step,
                                                  const std::vector<offered_snapshot>& offers,
                                                  size_t kept_most = SIZE_MAX);
/// What the step adds to the commit: these come, and (of a refreshed instance) those that the sender has no more go.
batch received_snapshots(const snapshot& records, const header& head, const saga_step& step,
                         const std::vector<snapshot_record>& taken, const std::vector<offered_snapshot>& offers);

/// An instance that is there gets what another server sends; its config stays.
outcome<std::shared_ptr<saga>> plan_receive_again(const instance_facts& me,
                                                  const envelope<schema::CreateInstance>& request);

} // namespace troupe
