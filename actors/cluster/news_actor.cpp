#include "actors/cluster/news.hpp"

#include "actors/cluster/news_messages.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/messaging/fiber_requests.hpp"
#include "actors/records/location.hpp"
#include "persist/keys.hpp"
#include "runtime/base/uuid.hpp"

#include <algorithm>
#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

struct news_tick {}; // INTERNAL

constexpr std::chrono::seconds wish_period{3}; // a wish is repeated: it may have been lost
constexpr size_t report_key_bytes = 511;       // the store's; a warning about a very long URL stays with its member
constexpr size_t reports_at_once = 500;
constexpr auto skipped_events_patience = 2 * wish_period;

/// A member that has asked this one.
struct news_reader {
  event_counts has;
  std::optional<uint64_t> after; // nullopt: it is being looked for
};

/// A member that this one asks.
struct news_source {
  uint64_t after = 0;
  bool taking = false;                                        // its last answer is not in the log yet
  std::optional<cluster_view::clock::time_point> skips_since; // its answers skip events of other members

  bool is_held_back() const {
    return skips_since && cluster_view::clock::now() - *skips_since < skipped_events_patience;
  }
};

struct news_data {
  services& with;
  caf::event_based_actor* self;
  cluster_view::standing now = {};
  std::map<member_id, news_reader> readers = {};
  std::map<member_id, std::shared_ptr<news_source>> sources = {};
  std::set<member_id> seeking = {};
  std::map<member_id, uint64_t> served = {}; // where the last answer to each member has ended
  event_counts used = {};                    // the highest numbers that other members have said they have
  std::set<record_key> unreported = {};
  uint64_t on_disk = 0, may_leave = 0; // in the event log
  bool reporting = false, ticking = false;
};
using news_ptr = std::shared_ptr<news_data>;

void send_news(const news_ptr& me, member_id to, const news_message& what) {
  if (auto network = me->with.cluster->network()) network->send(to, link_channel::news, std::string{what.bytes()});
}

// ---- to the others

void serve_readers(const news_ptr& me) {
  auto records = me->with.db.read();
  bool has_more = false;
  for (auto at = me->readers.begin(); at != me->readers.end();) {
    auto& [has, after] = at->second;
    auto found = after && *after < me->may_leave ? read_news(records, has, *after, me->may_leave) : std::nullopt;
    has_more |= !found && after && *after < me->may_leave;
    if (found) {
      me->served[at->first] = *after;
      send_news(me, at->first, *found);
    }
    at = found ? me->readers.erase(at) : std::next(at);
  }
  if (has_more) send(me->self, me->self, resume{[me] { serve_readers(me); }});
}

// A member that was away for days lacks much. What is found for its wish is not too late for its next one.
void seek_for(const news_ptr& me, member_id who, const event_counts& has) {
  if (!me->seeking.insert(who).second) return;
  auto seek = [&db = me->with.db, has]() -> outcome<uint64_t> { return position_after(db.read(), has).seq; };
  on_blocking_thread(me->self, me->with, seek, [me, who](const outcome<uint64_t>& found) {
    me->seeking.erase(who);
    auto at = me->readers.find(who);
    if (found && at != me->readers.end() && !at->second.after) at->second.after = *found;
    serve_readers(me);
  });
}

// After a restore of its database, a member would number new events as old ones, which the others then drop. Its own
// readers may have got events that no other member has, so it skips far beyond what those report.
void skip_used_numbers(const news_ptr& me, uint64_t used) {
  constexpr uint64_t unreported_events_max = 1'000'000'000;
  auto plan = [used, self = me->now.self](const snapshot& records) -> outcome<batch> {
    if (own_member(records) != self || counted_events(records, self) >= used) return batch{};
    return batch{{unchanged(records, table::meta, origin_key(self))},
                 {{table::meta, origin_key(self), encode_number(used + unreported_events_max)}}};
  };
  if (me->now.self != 0 && counted_events(me->with.db.read(), me->now.self) < used)
    commit_planned(me->self, me->with, plan, [](const outcome<void>&) {});
}

void take_wish(const news_ptr& me, member_id from, schema::NewsMessage::Want::Reader want) {
  auto& reader = me->readers[from];
  reader.has = read_counts(want.getHas());
  for (auto [origin, number] : reader.has)
    if (origin != from) me->used[origin] = std::max(me->used[origin], number);
  skip_used_numbers(me, std::max(want.getUsed(), me->used[me->now.self]));
  // Any other position may be in the log that this member had before it was restored from a copy.
  if (want.getAfter() != 0 && want.getAfter() == me->served[from])
    reader.after = std::max(want.getAfter(), reader.after.value_or(0));
  reader.after ? serve_readers(me) : seek_for(me, from, reader.has);
}

// ---- reports

void report_everything(news_data& me) {
  auto records = me.with.db.read();
  for (auto where : reported_tables) {
    auto reported = report_key(own_location(records), where, "");
    for (auto& key : keys_of(records, where)) me.unreported.emplace(where, key);
    for (auto& key : keys_of(records, table::reports, reported))
      me.unreported.emplace(where, key.substr(reported.size()));
  }
}

batch next_reports(news_data& me) {
  auto records = me.with.db.read();
  auto here = own_location(records);
  batch out{{{table::meta, own_member_key, std::to_string(me.now.self)}}};
  while (!me.unreported.empty() && out.writes.size() < reports_at_once) {
    auto [where, key] = std::move(me.unreported.extract(me.unreported.begin()).value());
    write report{table::reports, report_key(here, where, key), unchanged(records, where, key).value};
    if (report.key.size() > report_key_bytes) continue;
    // Most instances are made stopped, and that needs no report.
    static const status_record never_ran;
    if (where == table::statuses && report.value == never_ran.bytes()) report.value.reset();
    if (records.get(table::reports, report.key) != report.value) out.writes.push_back(std::move(report));
  }
  return out;
}

void report(const news_ptr& me) {
  if (me->reporting || !me->now.current || me->now.leader == 0) return;
  auto change = next_reports(*me);
  auto covered = me->unreported.empty() ? me->on_disk : me->may_leave;
  if (change.writes.empty()) {
    if (std::exchange(me->may_leave, covered) != covered) serve_readers(me);
    return;
  }
  me->reporting = true;
  commit(me->self, me->with, change, [me, covered](const outcome<void>& done) {
    me->reporting = false;
    if (!done) return report_everything(*me); // at the next tick
    me->may_leave = covered;
    serve_readers(me);
    report(me);
  });
}

// ---- from the others

void wish(const news_ptr& me, member_id of) {
  auto at = me->sources.find(of);
  if (at != me->sources.end() && !at->second->taking)
    send_news(me, of, wish_for_news(me->with.db.read(), at->second->after, me->used[of]));
}

// The other member may have started from an old copy of its event log, in which the positions are others.
void take_link(const news_ptr& me, member_id to) {
  me->readers.erase(to);
  if (auto source = me->sources.find(to); source != me->sources.end()) source->second = std::make_shared<news_source>();
  wish(me, to);
}

void take_standing(const news_ptr& me);

// A member has only the events since it joined. Before those that it skips count as missed, all members are asked.
bool waits_for_skipped_events(const news_ptr& me, member_id from, news_source& source, const news_message& what) {
  if (!what.read([&](auto m) { return skips_relayed_events(me->with.db.read(), from, m.getNews()); })) return false;
  if (!source.skips_since) source.skips_since = cluster_view::clock::now();
  if (!source.is_held_back()) return false;
  source.taking = false; // it is asked again at the next tick
  take_standing(me);
  return true;
}

void append_news(const news_ptr& me, member_id from, const std::shared_ptr<news_source>& source,
                 const news_message& what) {
  if (me->now.self == 0 || waits_for_skipped_events(me, from, *source, what)) return;
  auto [change, up_to] = what.read([&](auto m) {
    return std::pair{take_news(me->with.db.read(), from, m.getNews()), m.getNews().getUpTo()};
  });
  event_counts counts;
  for (auto& event : change.events) event.read([&](auto e) { counts[e.getOrigin()] = e.getNumber(); });
  // The sender has them, whatever its last wish says.
  if (auto reader = me->readers.find(from); reader != me->readers.end())
    for (auto [origin, number] : counts) reader->second.has[origin] = std::max(reader->second.has[origin], number);
  commit(me->self, me->with, change, [me, from, source, up_to = up_to, counts](const outcome<void>& done) {
    source->taking = false;
    if (!done && done.error().code == fault::precondition) wish(me, from);
    if (!done) return;
    source->after = up_to;
    source->skips_since.reset();
    for (auto [origin, number] : counts) me->with.cluster->reach(origin, number);
    wish(me, from);
  });
}

void take_message(const news_ptr& me, const from_member& came) {
  auto what = news_message::from_bytes(came.bytes);
  what.read([&](schema::NewsMessage::Reader m) {
    if (m.isWant()) return take_wish(me, came.sender, m.getWant());
    auto at = me->sources.find(came.sender);
    if (!m.isNews() || at == me->sources.end() || std::exchange(at->second->taking, true)) return;
    resume append{[me, from = came.sender, source = at->second, what] { append_news(me, from, source, what); }};
    me->with.cluster->when_reached(cluster_view::log_line, m.getNews().getApplied(),
                                   [back = handle_of(me->self), append] { post(back, append); });
  });
}

bool is_source(const cluster_view::standing& now, member_id who, bool asks_all) {
  return who != now.self && (asks_all || now.leads() ? now.votes.contains(who) : who == now.leader);
}

// Not at the founding, because the clusters of earlier releases need one too.
void assign_cluster_id(const news_ptr& me) {
  if (me->now.leader == 0 || !me->now.current || me->with.db.read().get(table::cluster_facts, cluster_id_key)) return;
  batch change{
      {absent(table::cluster_facts, cluster_id_key), {table::meta, own_member_key, std::to_string(me->now.self)}},
      {{table::cluster_facts, cluster_id_key, make_uuid_v4().substr(0, 8)}}};
  request_and_ignore(me->self, me->with.find(role::store), propose{change}); // the next tick tries again
}

void take_standing(const news_ptr& me) {
  auto before = std::exchange(me->now, me->with.cluster->now());
  if (me->now.current && !before.current) {
    report_everything(*me);
    for (auto counts = counted_events(me->with.db.read()); auto [origin, number] : counts)
      me->with.cluster->reach(origin, number);
    // A commit of this member's own syncs all that is before it.
    commit(me->self, me->with, {}, [me, seq = me->with.db.last_seq()](const outcome<void>& done) {
      if (done) send(me->self, me->self, events_on_disk{seq});
    });
  }
  bool asks_all = std::ranges::any_of(me->sources, [](auto& one) { return one.second->is_held_back(); });
  std::erase_if(me->sources, [&](auto& one) { return !is_source(me->now, one.first, asks_all); });
  if (me->now.self == 0) me->used.clear();
  if (me->now.self == 0) return me->readers.clear();
  for (auto [id, votes] : me->now.votes)
    if (is_source(me->now, id, asks_all) && me->sources.try_emplace(id, std::make_shared<news_source>()).second)
      wish(me, id);
  if (!std::exchange(me->ticking, true)) send_later(me->self, wish_period, news_tick{});
  assign_cluster_id(me);
  report(me);
}

} // namespace

caf::behavior news(caf::event_based_actor* self, services& with) {
  auto me = std::make_shared<news_data>(news_data{with, self});
  take_standing(me);
  return handlers{
      [me](standing_changed) { take_standing(me); },
      [me](const records_changed& changed) {
        me->unreported.insert(changed.which.begin(), changed.which.end());
        send(me->self, me->self, events_on_disk{}); // after that of the same commit, so that one report covers both
      },
      [me](events_on_disk kept) {
        me->on_disk = std::max(me->on_disk, kept.seq);
        report(me);
      },
      [me](const from_member& came) { take_message(me, came); },
      [me](link_opened link) { take_link(me, link.to); },
      [me](news_tick) {
        me->ticking = false;
        for (auto& [id, source] : me->sources) wish(me, id);
        take_standing(me);
      },
      [](const resume& back) { back.run(); },
  };
}

} // namespace troupe
