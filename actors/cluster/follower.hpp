#pragma once

#include "actors/messaging/services.hpp"

namespace troupe {

/// Answered with unit when this host is what the records say now; or with why the pool or network of that URL is not.
struct catch_up {
  std::string url = {}; // empty: any
};

/// For the CLOUD actor: answered with unit when this host has the files with which its pools reach the cloud's Ceph.
struct prepare_ceph_client {};

/// Whether the FOLLOWER actor hears of that write. `elsewhere`: another member has asked for it.
bool is_followed(const write& what, bool elsewhere);

/// The FOLLOWER actor: does on this host what a change on another member means for it. It compares the records with
/// what this member has, so a member that was away does the same as one that heard of the change at once.
caf::behavior follower(caf::event_based_actor* self, services& with, blocking_pool& download_threads);

} // namespace troupe
