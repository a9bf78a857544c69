#include "actors/events/shared_subscriptions.hpp"

#include "actors/messaging/cluster_view.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

struct publication {
  durable_facts facts;
  std::optional<uint64_t> position_seq;
};
using publications = std::vector<publication>;

std::optional<durable_record> load_shared(const snapshot& records, const std::string& name) {
  return load<schema::DurableSubscription>(records, table::counters, shared_subscription_key(name));
}

member_id holder_in(const durable_record& record) {
  return record.read([](auto s) { return s.getHolder(); });
}

uint64_t events_after(const snapshot& records, const event_cursor& cursor) {
  auto has = parse_cluster_position(cursor.position).value_or(cluster_position{}).counts;
  uint64_t out = 0;
  for (auto [origin, count] : counted_events(records)) out += count - std::min(count, has[origin]);
  return out;
}

durable_record shared_copy(const event_log_data& log, durable_facts facts, member_id self) {
  facts.is_shared = true;
  if (facts.acknowledged.position.empty()) facts.acknowledged.epoch = 0; // its number means nothing in another log
  return changed(to_record(facts), [&](schema::DurableSubscription::Builder copy) {
    copy.setHolder(self);
    copy.setConnected(has_reader(log, facts.name));
  });
}

/// False: the cluster has a different subscription of that name, or has deleted this one.
bool add_publication(batch& into, const event_log_data& log, const snapshot& records, const durable_facts& facts) {
  auto self = own_member(records);
  auto stored = load_shared(records, facts.name);
  if (stored ? holder_in(*stored) != self : facts.is_shared) return false;
  auto key = shared_subscription_key(facts.name);
  if (auto copy = shared_copy(log, facts, self); !stored || stored->bytes() != copy.bytes()) {
    into.conditions.push_back(unchanged(records, table::counters, key));
    into.writes.push_back(put(table::counters, key, copy));
  }
  return true;
}

void end_publishing(const log_ptr& log, const publications& all, bool has_succeeded) {
  for (auto& [facts, position_seq] : all)
    if (auto* own = log->durables.find(facts.name); own && own->created_at == facts.created_at)
      has_succeeded ? log->durables.set_shared(facts.name, true) : void(log->unpublished.insert(facts.name));
  auto go_on = [log] {
    log->publishing = false;
    save_soon(*log);
  };
  has_succeeded ? go_on() : send_later(log->self, failed_commit_pause, resume{go_on});
}

void commit_publications(const log_ptr& log, publications all) {
  auto records = log->with.db.read();
  batch change{{{table::meta, own_member_key, std::to_string(own_member(records))}}};
  std::erase_if(all, [&](publication& one) {
    auto* own = log->durables.find(one.facts.name);
    if (!own || own->created_at != one.facts.created_at) return true;
    one.facts.is_shared = own->is_shared;
    log->durables.set_position(one.facts.name, one.facts.acknowledged.position);
    if (one.position_seq) log->position_seqs[one.facts.name] = *one.position_seq;
    return !add_publication(change, *log, records, one.facts);
  });
  if (change.writes.empty()) return end_publishing(log, all, true);
  commit(log->self, log->with, change,
         [log, all](const outcome<void>& done) { end_publishing(log, all, done.has_value()); });
}

outcome<publications> with_positions(const store& db, publications all) {
  for (auto& [facts, position_seq] : all) {
    auto& at = facts.acknowledged;
    at.position = current_position(db, at, position_seq);
    position_seq = at.epoch == db.epoch() && !at.position.empty() ? std::optional{at.seq} : std::nullopt;
  }
  return all;
}

} // namespace

std::string shared_subscription_key(std::string_view name) { return shared_subscription_prefix + std::string{name}; }

std::optional<shared_subscription> find_shared_subscription(const snapshot& records, const std::string& name) {
  auto record = load_shared(records, name);
  if (!record) return std::nullopt;
  shared_subscription out{to_facts(*record), holder_in(*record)};
  auto holder = find_member(records, out.holder);
  out.facts.location = holder ? holder->name : "";
  out.facts.connected = holder && holder->online && record->read([](auto s) { return s.getConnected(); });
  out.facts.lag = events_after(records, out.facts.acknowledged);
  return out;
}

std::vector<std::string> shared_subscription_names(const snapshot& records) {
  auto out = keys_of(records, table::counters, shared_subscription_prefix);
  for (auto& key : out) key.erase(0, shared_subscription_key("").size());
  return out;
}

batch plan_claim(const snapshot& records, const std::string& name) {
  auto key = shared_subscription_key(name);
  batch out{{unchanged(records, table::counters, key)}};
  if (auto stored = load_shared(records, name))
    out.writes.push_back(
        put(table::counters, key, changed(*stored, [&](auto s) { s.setHolder(own_member(records)); })));
  return out;
}

void publish_soon(event_log_data& log, const std::string& name) {
  if (log.origin.in_cluster.issuer != 0 && is_cluster_subscription(name)) log.unpublished.insert(name);
  save_soon(log);
}

void publish_now(const log_ptr& log) {
  if (log->publishing || log->unpublished.empty()) return;
  publications all;
  for (auto& name : std::exchange(log->unpublished, {})) {
    auto seq = log->position_seqs.find(name);
    if (auto* own = log->durables.find(name))
      all.push_back({*own, seq == log->position_seqs.end() ? std::nullopt : std::optional{seq->second}});
  }
  // The next change of the standing publishes all again.
  if (auto now = log->with.cluster->now(); all.empty() || !now.current || now.leader == 0) return;
  log->publishing = true;
  on_blocking_thread(
      log->self, log->with, [&db = log->with.db, all] { return reading([&] { return with_positions(db, all); }); },
      [log, all](const outcome<publications>& found) {
        found ? commit_publications(log, *found) : end_publishing(log, all, false);
      });
}

void follow_shared_subscription(event_log_data& log, const std::string& name) {
  auto* own = log.durables.find(name);
  if (!own || !own->is_shared) return;
  auto records = log.with.db.read();
  if (!is_clustered(records)) return log.durables.set_shared(name, false); // a server that leaves keeps its own
  auto stored = load_shared(records, name);
  if (stored && holder_in(*stored) == own_member(records)) return;
  end_reader_of(log, name, stored ? taken_by_another_reader() : subscription_deleted());
  propose_quietly(log.self, log.with, {{}, {erase_durable(log, name)}});
}

void follow_shared_subscriptions(event_log_data& log) {
  log.origin.in_cluster = own_cluster_position(log.with.db.read());
  for (auto& one : log.durables.list()) {
    follow_shared_subscription(log, one.name);
    publish_soon(log, one.name);
  }
}

} // namespace troupe
