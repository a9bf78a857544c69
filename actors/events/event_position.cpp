#include "actors/events/event_position.hpp"

#include "actors/records/members.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

std::string text_of_counts(const event_counts& counts) {
  std::string out;
  for (auto [origin, number] : counts) out += ',' + std::to_string(origin) + '.' + std::to_string(number);
  return out;
}

/// nullopt: it has none, or is of another cluster.
std::optional<cluster_position> position_in(const snapshot& records, const event_cursor& cursor) {
  auto position = parse_cluster_position(cursor.position);
  bool is_ours = position && (position->cluster.empty() || position->cluster == own_cluster_position(records).cluster);
  return is_ours ? position : std::nullopt;
}

bool names_this_log(const store& db, const event_cursor& cursor) {
  return cursor.epoch == db.epoch() && cursor.member == db.member();
}

reader_start start_after(const snapshot& records, uint64_t seq, bool lost, std::optional<event_counts> has) {
  reader_start out{seq + 1, lost, has ? position_tracker{std::move(*has)} : position_tracker{}};
  out.position.skip_to(records, seq);
  return out;
}

std::optional<event_counts> no_events_if(bool portable) {
  return portable ? std::optional{event_counts{}} : std::nullopt;
}

outcome<reader_start> start_at_number(const snapshot& records, const event_cursor& from,
                                      std::optional<event_counts> has) {
  if (from.seq > records.last_seq())
    return fail(fault::invalid, "The cursor " + to_string(from) + " is ahead of the event log");
  return start_after(records, from.seq, false, std::move(has));
}

// The position comes first: the number is wrong if the member has been started from an old copy since. Members can
// have the same host name, so only `issuer` tells whose number it is.
outcome<reader_start> start_at_position(const store& db, const snapshot& records, const event_cursor& from,
                                        cluster_position position) {
  auto place = position_after(records, position.counts);
  bool is_own = position.issuer == own_member(records) && names_this_log(db, from) && from.seq <= records.last_seq();
  if (!place.is_whole && is_own) return start_at_number(records, from, std::move(position.counts));
  return start_after(records, place.seq, !place.is_whole, std::move(position.counts));
}

outcome<reader_start> start_at_cursor(const store& db, const event_cursor& from, bool portable) {
  auto oldest = db.first_seq();
  auto records = db.read();
  if (auto position = position_in(records, from)) return start_at_position(db, records, from, std::move(*position));
  if (from.position.empty() && names_this_log(db, from)) return start_at_number(records, from, no_events_if(portable));
  return start_after(records, oldest - 1, true, no_events_if(portable));
}

} // namespace

std::string to_string(const cluster_position& position) {
  return position.cluster + '.' + std::to_string(position.issuer) + text_of_counts(position.counts);
}

std::optional<cluster_position> parse_cluster_position(std::string_view text) {
  cluster_position out;
  auto parts = split(text, ',');
  for (size_t i = 0; i < parts.size(); ++i) {
    auto pair = split(parts[i], '.');
    uint32_t origin = 0;
    if (pair.size() != 2) return std::nullopt;
    if (i == 0) out.cluster = pair[0];
    if (i == 0
            ? !parse_into(pair[1], out.issuer)
            : !parse_into(pair[0], origin) || out.counts.contains(origin) || !parse_into(pair[1], out.counts[origin]))
      return std::nullopt;
  }
  return text.empty() ? std::nullopt : std::optional{std::move(out)};
}

cluster_position own_cluster_position(const snapshot& records) {
  return {std::string{records.get(table::cluster_facts, cluster_id_key).value_or("")}, own_member(records)};
}

std::string position_text(const cluster_position& own, const std::string& counts) {
  return own.cluster.empty() || counts.empty() ? "" : to_string(own) + counts;
}

bool position_tracker::pass(uint64_t seq, uint32_t origin, uint64_t number) {
  if (!is_tracking_ || seq <= since_) return true;
  if (origin == 0) { // this server is in no cluster, or has left it
    counts_.clear();
    return true;
  }
  auto& count = counts_[origin];
  return std::exchange(count, std::max(count, number)) < number;
}

void position_tracker::skip_to(const snapshot& records, uint64_t seq) {
  if (!is_tracking_) return;
  auto found = position_at(records, seq);
  since_ = found.since;
  for (auto [origin, number] : found.counts) counts_[origin] = std::max(counts_[origin], number);
}

void position_tracker::advance(const snapshot& records, uint64_t from, uint64_t to) {
  if (counts_.empty() || to - from > records.last_seq() - to || !records.get(table::events, event_key(from + 1)))
    return skip_to(records, to);
  records.scan_from(table::events, event_key(from + 1), [&](std::string_view key, std::string_view bytes) {
    if (event_seq(key) > to) return false;
    message<schema::Event>::from_bytes(bytes).read([&](auto e) { pass(event_seq(key), e.getOrigin(), e.getNumber()); });
    return true;
  });
}

std::string position_tracker::counts_text(uint64_t seq) const { return seq < since_ ? "" : text_of_counts(counts_); }

outcome<reader_start> find_start(const store& db, const open_subscription& request) {
  if (request.start == start_at::cursor) return start_at_cursor(db, request.from, request.portable);
  auto oldest = db.first_seq();
  auto records = db.read();
  return start_after(records, request.start == start_at::beginning ? oldest - 1 : records.last_seq(), false,
                     no_events_if(request.portable));
}

outcome<reader_start> find_start_by_number(const store& db, const event_cursor& from, bool portable) {
  if (!names_this_log(db, from)) return start_at_cursor(db, from, portable);
  auto records = db.read();
  auto position = position_in(records, from);
  return start_at_number(records, from, position ? std::move(position->counts) : no_events_if(portable));
}

std::string current_position(const store& db, const event_cursor& at, std::optional<uint64_t> position_seq) {
  if (!names_this_log(db, at)) return at.position;
  auto records = db.read();
  position_tracker tracker{position_in(records, at).value_or(cluster_position{}).counts};
  position_seq ? tracker.advance(records, *position_seq, at.seq) : tracker.skip_to(records, at.seq);
  return position_text(own_cluster_position(records), tracker.counts_text(at.seq));
}

} // namespace troupe
