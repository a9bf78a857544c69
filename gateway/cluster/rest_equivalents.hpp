#pragma once

#include "actors/messaging/member_requests.hpp"

namespace troupe {

// The REST request that does the same as a member's typed request. Its route defines the permissions that the caller
// needs, and members of older releases get it instead.

struct rest_equivalent {
  std::string method;
  std::vector<std::string> segments; // of the path, not encoded
  std::string query = {};            // encoded, without the project
  std::string body = {};
};

/// fault::unsupported for a request of a later release.
outcome<rest_equivalent> rest_equivalent_of(schema::MemberRequest::Reader request);

/// Whether the reply may be that of a release which serves typed requests, but not yet this one.
bool is_unknown_to_member(const member_request& request, const outcome<member_reply>& reply);

outcome<member_rest_request> as_rest_request(const member_request& request);
/// `metadata`: the JSON that `as_rest_request(request)` was answered with.
outcome<member_reply> reply_from_rest(const member_request& request, const std::string& metadata);

} // namespace troupe
