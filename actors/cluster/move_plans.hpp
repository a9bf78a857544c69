#pragma once

#include "actors/operations/saga.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/records/members.hpp"
#include "actors/records/volume_records.hpp"

#include <set>

namespace troupe {

// What an evacuation, a restore or a failover does: pure functions of the records, so a client can see it first.

struct planned_move {
  enum class action : uint8_t { stay, stop, start, migrate, live_migrate, take_over };

  spec_record spec;
  std::string key; // PROJECT/NAME
  action what = action::stay;
  std::string reason = {};           // why this action
  std::vector<member_facts> to = {}; // the target; in a failover also those to try next
  bool restarts = false;             // it is stopped for the move, and started again
  std::optional<error> refusal = {}; // why it cannot be done
  bool needs_own_id_range = false;   // two such instances that arrive together could choose the same range
};
using move_plan = std::vector<planned_move>;

/// A plan in which the instance stays.
planned_move plan_for(const snapshot& records, const spec_record& spec);
/// Whether it has a device or a custom volume that cannot go to another member with it.
bool is_bound_to_host(const snapshot& records, schema::InstanceSpec::Reader instance);

/// In table::meta, before the id of an instance that this member has evacuated. The value says whether it was running.
inline constexpr std::string_view evacuated_prefix = "cluster/evacuated/";
std::string evacuation_note(const spec_record& spec);

/// For that member's instances. `mode`: a value of cluster.evacuate for all; empty: each one's own.
move_plan plan_evacuation(const snapshot& records, member_id of, const std::string& mode);
/// For the instances that this member's evacuation has moved or stopped. Those that it may no longer have stay.
move_plan plan_return(const snapshot& records);
/// For the instances of these members on shared pools: the running ones first, then by boot.autostart.priority. `all`:
/// also those that are meant to stay with their member.
move_plan plan_failover(const snapshot& records, const std::set<member_id>& lost, bool all);

struct volume_failover {
  volume_place volume;
  std::vector<member_id> to = {}; // those to try, in this order
};
/// For that member's custom volumes on shared pools that no instance has. `all`: also the others.
std::vector<volume_failover> plan_volume_failover(const snapshot& records, member_id lost, bool all);

/// As the steps of a forecast, and its refusals.
std::vector<saga_step> steps_of_plan(const move_plan& plan);
std::vector<error> refusals_of_plan(const move_plan& plan);

} // namespace troupe
