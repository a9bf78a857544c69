#pragma once

#include "actors/records/versioned_ids.hpp"
#include "messages/resource_id.capnp.h"

namespace troupe {

using shown_id = message<schema::ResourceId>;

/// The resources that the caller may see. An empty project means all, and then also those of the server.
std::vector<shown_id> shown_ids(const snapshot& records, const principal& who, const std::string& project);
/// fault::not_found also if the caller may not see it.
outcome<shown_id> locate_id(const snapshot& records, const principal& who, std::string_view id);
/// Of the resource at exactly that path, or of the server. The caller is known to have access.
outcome<shown_id> identify_path(const store& db, std::string_view project, std::string_view path);

/// Completes the demands of a request for that path. Those on the server and its event log are checked here.
outcome<request_demands> demands_on_path(const store& db, std::string_view project, std::string_view path,
                                         request_demands demands);

} // namespace troupe
