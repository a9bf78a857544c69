#pragma once

#include "actors/instances/plans/instance_plans.hpp"
#include "actors/records/members.hpp"
#include "actors/storage/transfer_steps.hpp"

namespace troupe {

// An instance goes to another member of its cluster, and stays the same one: its record gets another location.
//
// Each of the two members runs a saga. The commit of the arrival decides, and it needs a mark that the departure has
// written. The departure takes the mark away before it looks where the instance is, however it ends. So the instance is
// on exactly one member after any crash, and the old member never uses it while the new one may still take it.

/// To the instance's actor.
struct depart_instance : command<mail::DepartInstance, operation_record> {
  depart_instance(std::shared_ptr<const header> by, member_id to)
      : command{[&](auto m) { m.setTo(to); }, std::move(by)} {}
};
outcome<std::shared_ptr<saga>> plan_departure(const instance_facts& me, const depart_instance& request);
/// Whether a running container can be sent to that member in rounds, and be stopped only before the last one.
bool can_stop_late(const snapshot& records, schema::InstanceSpec::Reader instance, member_id to);
/// What would keep the instance on its member, also if it were stopped.
outcome<void> check_may_depart(const snapshot& records, schema::InstanceSpec::Reader instance);
/// What is left to do on the old member when the instance has gone. `departure`: its step "instance.depart".
std::vector<saga_step> steps_after_departure(const saga_step& departure);

/// Adds the steps by which the volume `by` replaces the instance's own after the commit. On a shared pool the commit
/// records that, so that a member that takes the instance over completes it.
void add_replacement(saga& plan, const instance_facts& me, const std::string& pool, const std::string& by);

/// For the INSTANCES actor of the new member.
outcome<std::shared_ptr<saga>> plan_arrival(const services& with, const envelope<schema::InstanceArrival>& request);

/// For the same: the instance of a member whose lease is revoked (actors/records/leases.hpp) comes here, and is started
/// if it was running. The LEASE actor performs its steps.
outcome<std::shared_ptr<saga>> plan_takeover(const services& with, const envelope<schema::InstanceTakeover>& request);

/// Whether a failover from that member would start the instance. `key`: PROJECT/NAME.
bool is_meant_to_run(const snapshot& records, member_id on, const std::string& key);

} // namespace troupe
