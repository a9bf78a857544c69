#pragma once

#include "actors/records/members.hpp"
#include "actors/storage/transfer_steps.hpp"
#include "actors/storage/volume_snapshots.hpp"
#include "actors/storage/volumes.hpp"

#include <nlohmann/json_fwd.hpp>

namespace troupe {

// Custom volumes between servers and cluster members: what is decided by records. They use the steps of instances
// (instance_receive.hpp, instance_relocation.hpp) with the argument "custom".

inline bool is_custom_transfer(const saga_step& step) { return is_true(get(step.args, "custom")); }
volume_place transferred_volume(const saga_step& step);

/// Receives what another server sends for the volume at `where`, as a volume with that config.
saga_step receive_volume_step(const volume_place& where, const std::string& content, const config_map& config,
                              schema::VolumesPost::Reader post);
/// The same for a disk that the sender describes only when the step runs.
saga_step receive_described_volume(const volume_place& where);
struct described_volume {
  saga_step step; // with all arguments
  batch commit;
};
/// Validates the description of that step's volume as its creation would be.
outcome<described_volume> plan_described_volume(const snapshot& records, const step_act& act,
                                                const nlohmann::json& description);
/// Ends a plan with such a step: the volumes of replaced snapshots are destroyed, and the sender is told of the
/// success.
void settle_received_volume(saga& plan, const snapshot& records, const volume_place& where);

/// Validates the offered snapshots. Returns the volumes of those that are here already, by name.
outcome<std::map<std::string, volume_id>> validate_volume_offer(const snapshot& records, const saga_step& step,
                                                                const std::vector<offered_snapshot>& offers);
/// How the names of all snapshot volumes that the step receives begin.
volume_id received_snapshot_prefix(const saga_step& step);

struct received_volume_snapshots {
  std::vector<std::pair<std::string, volume_id>> volumes; // by the snapshots' names, oldest first
  batch commit;
};
/// The records of the offered snapshots that are not `kept`, and the removal of those that the sender does not have.
/// `described`: the sender's list of its snapshots, which has what an offer lacks; it may be null.
outcome<received_volume_snapshots> plan_received_snapshots(const snapshot& records, const step_act& act,
                                                           const std::vector<offered_snapshot>& offers,
                                                           const std::map<std::string, volume_id>& kept,
                                                           const nlohmann::json& described);

/// The member that has the source of a copy; 0: this one has it, or the request is not a copy.
member_id member_of_source(const snapshot& records, const create_volume& request);

/// fault::in_use: something on its member depends on the volume.
outcome<void> check_volume_may_depart(const snapshot& records, const volume_record& record);
/// The two sagas of a move to another member.
outcome<std::shared_ptr<saga>> plan_volume_departure(const snapshot& records, const move_volume& request);
outcome<std::shared_ptr<saga>> plan_volume_arrival(const snapshot& records, const create_volume& request);
/// Adds the volume's change of member to the commit of an arrival, and returns the step that receives it.
saga_step add_moved_volume(saga& plan, const snapshot& records, const volume_record& record);
/// What is left to do on the old member when the volume has gone.
std::vector<saga_step> steps_after_volume_departure(const snapshot& records, const saga_step& departure);

} // namespace troupe
