#pragma once

#include "actors/events/subscription.hpp"
#include "actors/messaging/services.hpp"

#include <deque>
#include <map>
#include <set>

namespace troupe {

/// The watches of the EVENTS actor. A watch follows the writes of records, not the event log, so it also sees changes
/// without an event, such as the restore of a cluster. It renders the changed records from one read view when its
/// reader has taken the previous ones. A slow reader therefore skips intermediate states, and has no backlog.
class watch_set {
public:
  watch_set(caf::event_based_actor* self, services& with) : self_{self}, with_{with} {}

  /// fault::busy: there are too many.
  outcome<void> add(uint64_t id, const open_subscription& request, event_matcher wanted);
  /// These ignore the IDs of other readers.
  void grant(uint64_t id, uint32_t credits);
  void remove(uint64_t id);

  /// `changed`: as in watched_changed.
  void note(const std::set<record_key>& changed);
  void end_all(const error& why);

private:
  struct watch;
  using watch_ptr = std::shared_ptr<watch>;
  void advance(const watch_ptr& one);
  void render(const watch_ptr& one);
  void end(const watch_ptr& one, const error& why);
  void limit_unsent();

  caf::event_based_actor* self_;
  services& with_;
  std::map<uint64_t, watch_ptr> all_;
  size_t rendering_ = 0;
  std::deque<watch_ptr> due_;
};

} // namespace troupe
