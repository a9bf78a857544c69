#pragma once

#include "gateway/apply/change_set.hpp"

namespace troupe {

using planned_changes = std::vector<planned_change>;

struct revert_session : api_session {
  bool force = false;
  planned_changes earlier = {}; // of the same revert

  /// The server can tell that only of a request that no earlier change precedes.
  outcome<std::string> validate(const local_request& request) const {
    return earlier.empty() ? dry_run(request) : std::string{};
  }
  bool recreates_parent_of(const resource_ref& of) const {
    return std::ranges::any_of(earlier, [&](const planned_change& one) {
      return one.action == "create" && one.of.scope() == of.project &&
             (one.of.type == "project" || of.path.starts_with(one.of.path + '/'));
    });
  }
};

/// What takes the change of a lifecycle event back. Empty: it is no longer in effect.
outcome<planned_changes> reverse_of_event(const revert_session& session, schema::Event::Reader event);

} // namespace troupe
