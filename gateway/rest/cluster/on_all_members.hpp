#pragma once

#include "actors/records/member_parts.hpp"
#include "gateway/rest/cluster/routes.hpp"

namespace troupe {

// Requests about what every member of a cluster has: pools and networks (actors/records/member_parts.hpp).

/// Answers with the lists that all members that are online give to this request, as one.
void reply_with_all_lists(const rest_request& from);

/// As ask_sync, and the answer waits for the other members.
void change_on_all(const rest_request& from, role whom, const record_key& thing, question<operation_record> request);
void change_on_all(const rest_request& from, role whom, const std::string& url, question<operation_record> request);
/// For a creation that names a member: only notes that member's own keys.
void note_member_keys(const rest_request& from, const record_key& thing, const std::string& type,
                      const config_map& config);
/// As change_on_all, also of one that has only such notes.
void delete_on_all(const rest_request& from, role whom, const record_key& thing, question<operation_record> request);

/// A PUT or PATCH of a pool or network that this member does not have yet. False: it is not, and nothing was answered.
bool correct_member_keys(const rest_request& from, const record_key& thing);

} // namespace troupe
