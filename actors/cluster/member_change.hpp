#pragma once

#include "actors/records/members.hpp"

namespace troupe {

// Changes of members' records and of their groups: pure functions of the records.

inline constexpr const char* default_group = "default"; // and the failure domain

outcome<void> check_member_name(const std::string& name);
/// Also that there is a cluster, and that no member has the name.
outcome<void> check_new_member_name(const snapshot& records, const std::string& name);
/// Of two changes that were judged by who the members are, the second is judged anew.
void mark_roster(batch& into, const snapshot& records);

/// Covers what a client can change.
std::string etag_of_member(const member_facts& member);

struct member_update {
  std::string name;
  message<schema::ClusterMemberPut> body;
  std::string etag;
  bool patch = false;
};
outcome<batch> plan_member_update(const snapshot& records, const header& head, const member_update& request);
outcome<batch> plan_member_rename(const snapshot& records, const header& head, const std::string& name,
                                  const std::string& to);
/// Marks the member as leaving; the leader does the rest. `force`: the records of what it has go, too.
/// That takes two plans: the first one only shuts the member out.
outcome<batch> plan_member_removal(const snapshot& records, const header& head, const std::string& name, bool force);
/// Fails once the member at that location is leaving. Unlike one on its record, no other change disturbs it.
condition not_leaving(std::string_view location);
/// A step of this member's own life. fault::wrong_state if it cannot get there from where it is.
outcome<batch> plan_own_state(const snapshot& records, const header& head, member_state to);

/// What the daemon notes by itself.
void set_offline_since(batch& into, const member_facts& member, int64_t since);
void erase_member(batch& into, const snapshot& records, const member_facts& member);
void note_own_address(batch& into, const snapshot& records);
void note_own_version(batch& into, const snapshot& records, uint32_t format);

/// Writes the record, unless somebody else has changed it.
void change_member(batch& into, const member_facts& member,
                   const std::function<void(schema::MemberSpec::Builder)>& change);

} // namespace troupe
