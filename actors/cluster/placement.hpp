#pragma once

#include "actors/projects/allowed_members.hpp"
#include "actors/records/members.hpp"
#include "actors/records/shared_pools.hpp"
#include "scheduling/rating.hpp"

namespace troupe {

/// What decides where an instance may be.
struct placement_wish {
  std::string project;
  std::string target = {};       // a member, @GROUP, or empty: any
  std::string architecture = {}; // empty: any
  device_map devices = {};       // with its profiles applied
  volumes_by_key following = {}; // the custom volumes among the devices that can go with it
  instance_model model = {};     // it is not placed on the member that has it
  bool waives_rules = false;     // strict rules and overcommit ratios refuse no member
  bool explains = false;         // true: all members are checked and get a reason. Else only `chosen` is exact
};
placement_wish wish_of(const snapshot& records, const std::string& project, schema::CreateInstance::Reader post);
placement_wish wish_of(const snapshot& records, schema::InstanceSpec::Reader instance);

/// The value of the member's scheduler.instance.
std::string scheduler_of(const member_facts& member);

struct placement_result {
  // In the same order.
  std::vector<member_facts> members;
  std::vector<member_rating> ratings;
  std::vector<std::string> reasons = {}; // empty unless `explains` is set

  /// The best of the members where it may be, or why there is none.
  outcome<member_facts> chosen() const;
  /// Of the members where it may be, those that meet its permissive rules best. The load does not count.
  std::vector<member_id> nearest_to_rules() const;
};

/// Places instances one after the other. It counts the moves that are under way. `records` must outlive it.
class placer {
public:
  explicit placer(const snapshot& records);

  /// Fails if the target does not exist, or the caller may not name it.
  outcome<placement_result> place(const principal& who, const placement_wish& wish);
  /// Later placements count the instance on that member.
  void expect(const instance_model& instance, member_id on);
  /// For each of the model's members, whether it is open to the instance and has its architecture, pools and networks.
  std::vector<bool> equipped_for(const placement_wish& wish) const;

  /// It has the placement groups of the instances that `place` and `expect` have seen.
  cluster_model& model() { return model_; }
  const std::vector<member_facts>& members() const { return members_; }

private:
  const snapshot& records_;
  std::vector<member_facts> members_;
  cluster_model model_;
  bool has_cpu_features_ = false;
};

} // namespace troupe
