#include "persist/replication/log.hpp"
#include "persist/replication/replica.hpp"

// The two ways in which a log begins without a leader's word.

namespace troupe::replication {

batch replica::founding(uint64_t self) {
  // As if two entries were in the tables already: who has neither gets the tables, not the log.
  log_marker marker{2, 1, engine::encode({{self, duty::voter}}), 1};
  return {{}, {term_record(1, 0), marker_record(marker), applied_record(marker.index)}, {}};
}

outcome<void> replica::lead_alone(uint64_t now, std::vector<::troupe::write> also) {
  constexpr uint64_t terms_ahead = 1000; // of all that the lost members may have reached meanwhile
  if (!engine_ || applied_ == 0) return fail(fault::wrong_state, "This member has no copy of the cluster's database");
  stop(now, "This member continues as the only voter");
  retry_at_ = now;
  auto kept = read_log(db_.read());
  uint64_t term = kept.term + terms_ahead, next = kept.first + kept.entries.size();
  batch change;
  // A leader's state may be newer than the log that came with it.
  for (; next <= applied_; ++next)
    change.writes.push_back(entry_record(next, {term, entry_kind::COMMAND, encode_decisions({})}));
  change.writes.push_back(entry_record(next, {term, entry_kind::COMMAND, encode_decisions({{0, 0, std::move(also)}})}));
  change.writes.push_back(
      entry_record(next + 1, {term, entry_kind::CHANGE, engine::encode({{options_.self, duty::voter}})}));
  change.writes.push_back(term_record(term, 0));
  auto done = std::move(db_.commit({&change, 1}).front());
  return done ? outcome<void>{} : tl::unexpected{done.error()};
}

} // namespace troupe::replication
