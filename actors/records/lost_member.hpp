#pragma once

#include "actors/records/location.hpp"

// What becomes of the instances and custom volumes of a member that is removed by force.
namespace troupe {

/// A config key of a member: the shared pools whose data the operator declares lost together with the member.
inline constexpr const char* lost_pools_key = "storage.lost_pools";

/// Whether the other members can still reach the data of that instance or custom volume.
bool survives_member(const snapshot& records, const record_key& resource);
/// Such as `instance "default/web"`.
std::string title_of_resource(const record_key& resource);
/// fault::in_use names what survives the member, and has not been taken over.
outcome<void> check_survivors_have_moved(const snapshot& records, const member_facts& member);

/// The instance's disk devices whose custom volumes are lost with its member.
std::vector<std::string> lost_disks_of(const snapshot& records, const spec_record& instance);
/// Those devices get the type "none", which also hides a profile's device.
spec_record without_lost_disks(const snapshot& records, const spec_record& instance);

} // namespace troupe
