#pragma once

#include "actors/cluster/store_requests.hpp"

namespace troupe {

/// A member as the leader sees it.
struct duty_facts {
  member_id id = 0;
  std::string domain = {};
  bool stays = true;    // it has a record, and is not leaving
  bool may_vote = true; // it has joined completely
  bool answers = true;  // just now
  bool online = true;   // it has answered within cluster.offline_threshold, and is not shutting down
  bool follows = false; // it gets the log
  bool votes = false;
  bool is_witness = false;
};

/// The next step towards: every member gets the log, and an odd number of them vote, who are online and in as many
/// failure domains as can be. No step leaves the voters that answer without a majority. A witness, and a member that is
/// shutting down, lead only while no other voter can. nullopt: there is none.
std::optional<change_duty> next_duty(const std::vector<duty_facts>& members, member_id leader, size_t voters_max);

/// Those who would get a vote next, the best first.
std::vector<member_id> next_voters(const std::vector<duty_facts>& members);

} // namespace troupe
