#include "actors/cluster/news_messages.hpp"

#include "actors/events/subscription.hpp"
#include "actors/operations/operation_record.hpp"
#include "persist/log_record.hpp"
#include "persist/replication/log.hpp"

namespace troupe {
namespace {

constexpr size_t portion_events = 512, portion_bytes = 512 << 10;

void fill_data(capnp::List<capnp::Data>::Builder into, const std::vector<std::string_view>& all) {
  for (unsigned i = 0; i < into.size(); ++i) into.set(i, to_data(all[i]));
}

// Records of one operation may come by two ways when the leader changes.
bool is_newer(const snapshot& records, const operation_record& record) {
  auto known = load<schema::Operation>(records, table::operations, id_of(record));
  return !known || !is_over(state_of(*known)) || is_over(state_of(record));
}

message<schema::Event> with_origin_cursor(const message<schema::Event>& event) {
  return changed(event, [](schema::Event::Builder e) {
    e.setOriginCursor(to_string(event_cursor{e.getEpoch(), text(e.asReader().getMember()), e.getSeq()}));
  });
}

} // namespace

event_counts read_counts(capnp::List<schema::EventCount>::Reader from) {
  event_counts out;
  for (auto one : from) out.emplace(one.getOrigin(), one.getNumber());
  return out;
}

void fill(capnp::List<schema::EventCount>::Builder into, const event_counts& counts) {
  for (unsigned i = 0; auto [origin, number] : counts) {
    into[i].setOrigin(origin);
    into[i++].setNumber(number);
  }
}

news_message wish_for_news(const snapshot& records, uint64_t after, uint64_t used) {
  auto has = counted_events(records);
  has[own_member(records)] = UINT64_MAX; // also those that happen while the wish waits
  return news_message::make([&](schema::NewsMessage::Builder m) {
    auto want = m.initWant();
    fill(want.initHas(static_cast<unsigned>(has.size())), has);
    want.setAfter(after);
    want.setUsed(used);
  });
}

std::optional<news_message> read_news(const snapshot& records, const event_counts& has, uint64_t& after, uint64_t end) {
  std::vector<std::string_view> events, operations;
  std::set<std::string> told_of;
  size_t seen = 0, size = 0;
  bool is_full = false;
  records.scan_from(table::events, event_key(after + 1), [&](std::string_view key, std::string_view bytes) {
    if (event_seq(key) > end) return false;
    after = event_seq(key);
    message<schema::Event>::from_bytes(bytes).read([&](schema::Event::Reader event) {
      auto known = has.find(event.getOrigin());
      if (event.getOrigin() == 0 || (known != has.end() && known->second >= event.getNumber())) return;
      size += events.emplace_back(bytes).size();
      if (event.getType() == schema::Event::Type::OPERATION) told_of.insert(text(event.getEntity()));
    });
    is_full = ++seen == portion_events || size > portion_bytes;
    return !is_full;
  });
  if (!is_full) after = std::max(after, end);
  if (events.empty()) return std::nullopt;
  for (auto& id : told_of)
    if (auto record = records.get(table::operations, id)) operations.push_back(*record);
  return news_message::make([&](schema::NewsMessage::Builder m) {
    auto news = m.initNews();
    news.setApplied(replication::read_applied(records));
    news.setUpTo(after);
    fill_data(news.initEvents(static_cast<unsigned>(events.size())), events);
    fill_data(news.initOperations(static_cast<unsigned>(operations.size())), operations);
  });
}

bool skips_relayed_events(const snapshot& records, member_id sender, schema::NewsMessage::News::Reader news) {
  std::set<member_id> seen{sender};
  for (auto bytes : news.getEvents())
    if (message<schema::Event>::from_bytes(to_string(bytes)).read([&](schema::Event::Reader e) {
          return seen.insert(e.getOrigin()).second && e.getNumber() > counted_events(records, e.getOrigin()) + 1;
        }))
      return true;
  return false;
}

batch take_news(const snapshot& records, member_id sender, schema::NewsMessage::News::Reader news) {
  batch out{{unchanged(records, table::meta, own_member_key)}};
  event_counts counts;
  for (auto bytes : news.getEvents()) {
    auto event = message<schema::Event>::from_bytes(to_string(bytes));
    event.read([&](schema::Event::Reader e) {
      auto& last = counts[e.getOrigin()];
      if (last == 0) last = counted_events(records, e.getOrigin());
      if (e.getNumber() <= last) return;
      if (e.getNumber() > last + 1)
        out.events.push_back(
            member_event({}, view(e.getLocation()), "cluster-member-events-missed",
                         {{"first", std::to_string(last + 1)}, {"last", std::to_string(e.getNumber() - 1)}}));
      last = e.getNumber();
      out.events.push_back(e.getOrigin() == sender ? with_origin_cursor(event) : event);
    });
  }
  for (auto bytes : news.getOperations()) {
    auto record = operation_record::from_bytes(to_string(bytes));
    if (!is_newer(records, record)) continue;
    // Its end may be on the way to the store, from another sender.
    if (!is_over(state_of(record))) out.conditions.push_back(unchanged(records, table::operations, id_of(record)));
    add_copy(out, record);
  }
  return out;
}

} // namespace troupe
