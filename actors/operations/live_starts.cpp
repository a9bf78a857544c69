#include "actors/operations/live_starts.hpp"

#include "actors/messaging/commit.hpp"
#include "actors/operations/operation_record.hpp"
#include "runtime/log.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {

void live_starts::store(const operation_record& record, const std::function<void(const outcome<void>&)>& stored) {
  batch start;
  add_writes(start, record, journal_running);
  add_index(start, record, record.read([](auto op) { return text(op.getRequestDigest()); }));
  start.events.push_back(operation_event(record));
  pending_[++count_];
  commit(self_, with_, start, [this, stored, number = count_](const outcome<void>& done) {
    if (!done) log().error("Cannot commit a change to the database: {}", done.error().message);
    if (stored) stored(done);
    auto ended = pending_.extract(number);
    auto later = pending_.upper_bound(number);
    for (auto& then : ended.mapped()) {
      if (later == pending_.begin())
        then();
      else // an earlier start is still pending
        std::prev(later)->second.push_back(std::move(then));
    }
  });
}

void live_starts::when_stored(std::function<void()> then) {
  if (pending_.empty()) return then();
  pending_.rbegin()->second.push_back(std::move(then));
}

} // namespace troupe
