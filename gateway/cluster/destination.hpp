#pragma once

#include "actors/messaging/services.hpp"
#include "actors/records/members.hpp"

namespace troupe {

/// A request as both doors can say it: by the route that does it over REST.
struct routed_request {
  std::string_view method, pattern;
  const std::vector<std::string>& names; // what the pattern's braces match
  const header& head;
  std::string project;                    // asked for; the header's is where the things lie
  std::string target = {};                // the member or group that the client names
  bool measures = false;                  // it wants more of an instance than its records
  std::function<std::string()> body = {}; // as JSON, if it is some
};

/// The member of the cluster that serves it, which may be this one. fault::unavailable: that member is offline.
outcome<member_id> destination_of(const services& with, const snapshot& records, const routed_request& request);

/// The request may refer to something that another member has created a moment ago: it is about an unknown instance or
/// volume, or it creates an instance, whose profiles, image, networks and placement group can all be that new.
bool needs_latest_records(const snapshot& records, const routed_request& request);

/// Where a copy is to go after it was made beside its original; 0: it stays there.
outcome<member_id> destination_of_copy(const snapshot& records, const header& head, schema::CreateInstance::Reader post,
                                       const std::string& target);

/// Directs the request of a worker to the member at which the workers of that subscription meet.
void route_to_workers(const services& with, const snapshot& records, routed_request& request,
                      const std::string& durable);

} // namespace troupe
