#pragma once

#include "actors/messaging/services.hpp"
#include "messages/envelope.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

/// One request of `troupe takeover`. docs/internals/takeover.md describes the inventory and its parts.
struct takeover_call {
  services& with;
  std::shared_ptr<const header> head;
  const nlohmann::json& body;
};
using takeover_answer = outcome<nlohmann::json>;

/// Returns the inventory as Troupe can take it, with the lists "differences" and "obstacles". Changes nothing.
takeover_answer review_inventory(const takeover_call& call);

// The body of each is one entry of the reviewed inventory.
takeover_answer adopt_image(const takeover_call& call);
takeover_answer adopt_pool(const takeover_call& call);
takeover_answer adopt_volume(const takeover_call& call);
takeover_answer adopt_instance(const takeover_call& call);

/// The body is the list of pools. Returns the lists "added" and "deleted": what only Troupe or only LXD has records of.
/// The snapshots of schedules are in "dropped" instead, and their URLs in "scheduled".
takeover_answer compare_pools(const takeover_call& call);
/// The body is the list of pools, whose instances are stopped. Gives the volumes the form that LXD expects. If that
/// succeeds for all, deletions no longer touch them.
takeover_answer release_pools(const takeover_call& call);
/// The same body. Takes that back, if no record has been deleted yet.
takeover_answer keep_pools(const takeover_call& call);
/// The body is a pool that nothing uses. Deletes its record, and restores LXD's layout. Can be repeated.
takeover_answer return_pool(const takeover_call& call);
/// The body is the list of pools. Frees what LXD had kept only for its clones.
takeover_answer finish_pools(const takeover_call& call);

} // namespace troupe
