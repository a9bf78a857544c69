#pragma once

#include "actors/projects/instance_admission.hpp"
#include "actors/records/members.hpp"
#include "actors/records/volume_records.hpp"
#include "messages/cluster.capnp.h"

#include <set>

namespace troupe {

// The custom volumes of a VM go with it in a live migration. Each is sent after the VM's own volume, by a step
// "instance.receive" of its own: its snapshots as for any custom volume, and its content by a mirror of QEMU. On a
// shared pool, that step creates a twin with the same disk instead, and the snapshots are taken over after the commit.

/// By the names of their devices.
using migrating_disks = std::map<std::string, volume_record>;

/// Those of a VM that moves to another member. Also checks all that `check_live_move` does. `unsupported`, `in_use`:
/// the VM cannot move while it runs.
outcome<migrating_disks> disks_for_member(const snapshot& records, schema::InstanceSpec::Reader instance);
/// For the departure's step "instance.depart", which then destroys them here once they have arrived.
void add_departing_disks(saga_step& departure, const snapshot& records, const migrating_disks& disks);
/// The devices that this has added, and for each volume the departure that it would have had alone.
std::vector<std::pair<std::string, saga_step>> departing_disks(const saga_step& departure);
/// For the arrival, which has its other steps.
outcome<void> add_arriving_disks(saga& plan, const snapshot& records, schema::InstanceSpec::Reader instance,
                                 schema::InstanceArrival::Reader arrival);

/// For a VM that another server sends: the devices whose volumes are to be created. `already_exists`: a volume that the
/// guest can write to is here already, and would have to be overwritten.
outcome<std::vector<std::string>> disks_to_create(const snapshot& records, const principal& who,
                                                  const instance_draft& wanted);
/// Adds their steps to the VM's creation.
void add_created_disks(saga& plan, const admitted_instance& it);

/// Of the step that receives the VM's own volume: the devices that follow, and whether each is mirrored.
std::map<std::string, bool> following_disks(const saga_step& receive);

/// Of the same step: the devices whose disks are handed over. "" is the root disk.
std::set<std::string> shared_disks(const saga_step& receive);
/// Whether the departure of a running VM hands its disks on that pool over.
bool hands_over(const saga_step& departure, std::string_view pool);
/// Lets a step "instance.receive" create a twin of that member's volume.
void receive_as_twin(saga_step& receive, const snapshot& records, member_id from);

} // namespace troupe
