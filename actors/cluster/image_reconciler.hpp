#pragma once

#include "actors/messaging/serial_task.hpp"

namespace troupe {

/// Fetches the images of which this member must hold a replica, and removes those that no project has any more. Part of
/// the FOLLOWER actor.
class image_reconciler {
public:
  image_reconciler(caf::event_based_actor* self, services& with, blocking_pool& download_threads)
      : with_{with}, download_threads_{download_threads}, rounds_{self, [this] { reconcile(); }}, removals_{self} {}

  /// Starts a round in the background.
  void request() { rounds_.request(); }

private:
  void reconcile();
  void start_removing_unused(const std::vector<std::string>& stored_fingerprints);
  void remove(const std::string& fingerprint);

  services& with_;
  blocking_pool& download_threads_;
  serial_task rounds_;
  actor_fibers removals_;
};

} // namespace troupe
