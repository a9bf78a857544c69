#pragma once

#include "actors/projects/allowed_members.hpp"
#include "actors/records/members.hpp"
#include "actors/records/shared_pools.hpp"

namespace troupe {

/// What decides where an instance may be.
struct placement_wish {
  std::string project;
  std::string target = {};       // a member, @GROUP, or empty: any
  std::string architecture = {}; // empty: any
  device_map devices = {};       // with its profiles applied
  member_id not_on = 0;
  volumes_by_key following = {}; // the custom volumes among the devices that can go with it
};
placement_wish wish_of(const snapshot& records, const std::string& project, schema::CreateInstance::Reader post);
/// Anywhere but where it is.
placement_wish wish_of(const snapshot& records, schema::InstanceSpec::Reader instance);

struct placement_result {
  struct candidate {
    member_facts member;
    size_t instances = 0;
    std::string refusal = {}; // empty: the instance may be there
  };
  std::vector<candidate> members;

  /// Of those where it may be, the one with the fewest instances; or why there is none.
  outcome<member_facts> chosen() const;
};

/// `coming`: instances that are on their way to members, and have no record yet. Fails if the target does not exist, or
/// the caller may not name it.
outcome<placement_result> place_instance(const snapshot& records, const principal& who, const placement_wish& wish,
                                         const std::map<member_id, size_t>& coming = {});

} // namespace troupe
