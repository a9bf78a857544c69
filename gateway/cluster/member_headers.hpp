#pragma once

#include "actors/messaging/services.hpp"
#include "actors/records/members.hpp"
#include "gateway/http/http_exchange.hpp"

namespace troupe {

// What members add to the requests and answers between them. It counts only on a member's connection.

inline constexpr const char* caller_header = "X-Troupe-Caller";   // who has asked the sender
inline constexpr const char* parent_header = "X-Troupe-Parent";   // the operation that the request is a part of
inline constexpr const char* applied_header = "X-Troupe-Applied"; // the sender's last entry of the cluster's log
inline constexpr const char* events_header = "X-Troupe-Events";   // the number of the sender's last own event

header_list request_headers(const snapshot& records, const header& head);
void add_answer_headers(http_response& to, const snapshot& records);
uint64_t number_in(const header_list& headers, std::string_view name);

std::string caller_text(const principal& who);
/// The reverse, with the permissions that its groups give now. Throws if the text does not parse.
principal caller_from_text(std::string_view text, const snapshot& records);

/// The caller has the rights that his groups give here. Nobody, if the header does not parse.
principal caller_in(const http_request& request, const snapshot& records);

} // namespace troupe
