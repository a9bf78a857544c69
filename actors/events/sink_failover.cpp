#include "actors/events/sink_failover.hpp"

#include "messages/sink.capnp.h"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

using progress_record = message<schema::SinkProgress>;

bool is_online(const snapshot& records, member_id id) {
  auto member = find_member(records, id);
  return member && member->online;
}

} // namespace

std::string sink_failover::key_of(member_id origin) const { return progress_of_sink(sink_) + std::to_string(origin); }

std::map<member_id, sink_failover::progress> sink_failover::recorded(const snapshot& records) const {
  std::map<member_id, progress> out;
  auto prefix = progress_of_sink(sink_);
  records.scan(table::counters, prefix, [&](std::string_view key, std::string_view bytes) {
    out[parse_number<member_id>(key.substr(prefix.size())).value_or(0)] =
        progress_record::from_bytes(bytes).read([](auto p) {
          return progress{p.getNumber(), p.getTakenOver()};
        });
    return true;
  });
  return out;
}

void sink_failover::add_first_progress(batch& into, const snapshot& records, event_counts done) const {
  for (const auto& member : all_members(records))
    into.writes.push_back(
        put(table::counters, key_of(member.id), progress_record::make([&](auto p) { p.setNumber(done[member.id]); })));
}

// A member that has joined since has no progress.
uint64_t sink_failover::first_own_seq(const store& db, const snapshot& records) const {
  auto position = own_cluster_position(records);
  auto stored = recorded(records);
  auto own = stored.find(std::exchange(position.issuer, 0));
  if (own == stored.end() || position.cluster.empty()) return records.last_seq();
  if (own->second.number == 0) return std::max<uint64_t>(db.first_seq(), 1) - 1;
  for (auto [origin, count] : counted_events(records)) position.counts[origin] = UINT64_MAX;
  position.counts[own->first] = own->second.number;
  return find_start_by_number(db, {0, "", 0, to_string(position)}, true).value_or(reader_start{}).next - 1;
}

void sink_failover::note_own(const event_cursor& done) {
  if (auto position = parse_cluster_position(done.position))
    known_[position->issuer].number = position->counts[position->issuer];
}

void sink_failover::note_backlog(const delivery& done) {
  auto counts = parse_cluster_position(done.at.position).value_or(cluster_position{}).counts;
  for (auto origin : members_) known_[origin].number = std::max(known_[origin].number, counts[origin]);
  if (done.what == delivery::kind::event)
    done.event.read([&](auto e) {
      auto& time = known_[e.getOrigin()].taken_over;
      time = std::max(time, e.getTime());
    });
}

batch sink_failover::unrecorded(const snapshot& records, bool is_leader) const {
  auto self = own_member(records);
  if (self == 0 || !records.get(table::sinks, sink_)) return {};
  batch out{{unchanged(records, table::sinks, sink_)}};
  auto stored = recorded(records);
  for (auto [origin, now] : known_) {
    auto before = stored.find(origin);
    if (before == stored.end() ? origin != self : before->second.number >= now.number) continue;
    out.conditions.push_back(unchanged(records, table::counters, key_of(origin)));
    out.writes.push_back(put(table::counters, key_of(origin), progress_record::make([&, now = now](auto p) {
                               p.setNumber(now.number);
                               p.setTakenOver(now.taken_over);
                             })));
  }
  for (auto [origin, before] : stored) // of a removed member, as soon as its backlog is delivered
    if (is_leader && !find_member(records, origin) && before.number >= counted_events(records, origin))
      out.writes.push_back(erase(table::counters, key_of(origin)));
  return out;
}

// A member that was started from an old copy gives some numbers to newer events.
bool sink_failover::was_taken_over(const snapshot& records, schema::Event::Reader event) const {
  auto stored = load<schema::SinkProgress>(records, table::counters, key_of(event.getOrigin()));
  return stored && stored->read([&](auto p) {
    return event.getNumber() <= p.getNumber() && event.getTime() <= p.getTakenOver();
  });
}

std::optional<event_cursor> sink_failover::begin_backlog(const snapshot& records) {
  auto position = own_cluster_position(records);
  if (position.cluster.empty()) return std::nullopt;
  auto stored = recorded(records);
  for (auto [origin, count] : counted_events(records)) {
    position.counts[origin] = UINT64_MAX;
    if (!stored.contains(origin) || origin == position.issuer || is_online(records, origin)) continue;
    auto done = std::max(stored[origin].number, known_.contains(origin) ? known_[origin].number : 0);
    if (done >= count) continue;
    position.counts[origin] = done;
    members_.insert(origin);
  }
  position.issuer = 0;
  return members_.empty() ? std::nullopt : std::optional{event_cursor{0, "", 0, to_string(position)}};
}

bool sink_failover::has_member_returned(const snapshot& records) const {
  return std::ranges::any_of(members_, [&](auto id) { return is_online(records, id); });
}

} // namespace troupe
