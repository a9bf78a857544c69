#pragma once

#include "actors/instances/instance.hpp"
#include "actors/messaging/services.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/instance_lifecycle.hpp"
#include "gateway/cluster/member_measures.hpp"
#include "messages/instance.capnp.h"

#include <string>

namespace troupe {

/// A running instance that has reported its readiness is "Ready", as in LXD.
status_word shown_status(schema::InstanceStatus::Reader status);

/// Everything of an instance that REST shows, from the records: appends the Instance object (recursion 1).
void write_instance(std::string& out, expander& expand, schema::InstanceSpec::Reader spec, const status_record& status);

/// Its record with its status and conditions, without what profiles add.
std::string stored_instance_json(const snapshot& records, const spec_record& spec);

/// The snapshot with its `size`, if its pool knows that without walking its files. Blocks.
message<schema::SnapshotSpec> with_size(const services& with, const message<schema::SnapshotSpec>& taken);
/// Appends the InstanceSnapshot object. Blocks.
void write_snapshot(std::string& out, const services& with, const snapshot& records, const std::string& project,
                    const message<schema::SnapshotSpec>& taken);

/// InstanceState of one instance; for a running one it measures the host (cgroups, links), so it blocks.
message<schema::InstanceState> measure_state(services& with, expander& expand, schema::InstanceSpec::Reader spec,
                                             const status_record& status);

/// Of all that run here. Blocks.
measured_states measure_running(services& with);
/// Of the other members on which instances run whose keys begin so. Blocks.
using measured_elsewhere = std::map<member_id, std::shared_ptr<const measured_states>>;
measured_elsewhere measure_elsewhere(const services& with, const std::string& beginning);

/// Appends the field "state": as its member has told it, or measured here. Blocks.
void write_state(std::string& out, services& with, expander& expand, schema::InstanceSpec::Reader spec,
                 const status_record& status, const measured_elsewhere& others);

/// Appends InstanceFull (recursion 2).
void write_instance_full(std::string& out, services& with, expander& expand, schema::InstanceSpec::Reader spec,
                         const status_record& status, const measured_elsewhere& others = {});

} // namespace troupe
