#include "persist/replication/proposals.hpp"

#include "persist/keys.hpp"
#include "persist/log_record.hpp"

#include <set>

namespace troupe::replication {
namespace {

template <class List>
void put_writes(const std::vector<write>& from, List to) {
  for (uint i = 0; i < from.size(); ++i) encode_write(from[i], to[i]);
}

std::vector<write> take_writes(capnp::List<schema::LoggedWrite>::Reader from) {
  std::vector<write> out;
  for (auto one : from) out.push_back(decode_write(one));
  return out;
}

template <class List>
void put_events(const std::vector<message<schema::Event>>& from, List to) {
  for (uint i = 0; i < from.size(); ++i) to.set(i, to_data(from[i].bytes()));
}

std::vector<message<schema::Event>> take_events(capnp::List<capnp::Data>::Reader from) {
  std::vector<message<schema::Event>> out;
  for (auto one : from) out.push_back(message<schema::Event>::from_bytes(to_string(one)));
  return out;
}

template <class Visit>
void each_cluster_record(const snapshot& from, Visit&& visit) {
  for (const table_row& row : all_tables())
    if (row.where == scope::cluster)
      from.scan(row.id, {}, [&](std::string_view key, std::string_view value) {
        visit(write{row.id, std::string{key}, std::string{value}});
        return true;
      });
}

} // namespace

std::string encode_own(const own_part& own) {
  auto encoded = message<schema::OwnPart>::make([&](schema::OwnPart::Builder to) {
    put_writes(own.writes, to.initWrites(static_cast<uint>(own.writes.size())));
    put_events(own.events, to.initEvents(static_cast<uint>(own.events.size())));
  });
  return std::string{encoded.bytes()};
}

own_part decode_own(std::string_view bytes) {
  return message<schema::OwnPart>::from_bytes(bytes).read([](schema::OwnPart::Reader from) {
    return own_part{take_writes(from.getWrites()), take_events(from.getEvents())};
  });
}

std::string encode_decisions(const std::vector<decision>& all) {
  auto encoded = message<schema::Decisions>::make([&](schema::Decisions::Builder to) {
    auto list = to.initAll(static_cast<uint>(all.size()));
    for (uint i = 0; i < all.size(); ++i) {
      list[i].setMember(all[i].member);
      list[i].setNumber(all[i].number);
      list[i].setBoot(all[i].boot);
      put_events(all[i].events, list[i].initEvents(static_cast<uint>(all[i].events.size())));
      if (all[i].refused) {
        auto why = list[i].initRefused();
        why.setCode(static_cast<uint16_t>(all[i].refused->code));
        why.setMessage(all[i].refused->message);
        why.setEntity(all[i].refused->entity);
      }
      list[i].setOwn(to_data(all[i].own));
      put_writes(all[i].writes, list[i].initWrites(static_cast<uint>(all[i].writes.size())));
    }
  });
  return std::string{encoded.bytes()};
}

std::vector<decision> decode_decisions(std::string_view bytes) {
  return message<schema::Decisions>::from_bytes(bytes).read([](schema::Decisions::Reader from) {
    std::vector<decision> out;
    for (auto one : from.getAll()) {
      out.push_back({one.getMember(), one.getNumber(), take_writes(one.getWrites()), to_string(one.getOwn()),
                     take_events(one.getEvents()), std::nullopt, one.getBoot()});
      if (!one.isRefused()) continue;
      auto why = one.getRefused();
      out.back().refused = {static_cast<fault>(why.getCode()), why.getMessage(), why.getEntity()};
    }
    return out;
  });
}

std::string comparison_entry() {
  return std::string{message<schema::Decisions>::make([](auto to) { to.setCompare(true); }).bytes()};
}

std::string proposer_key(uint64_t member) { return encode_number(member); }

std::string encode_proposer(const proposer& of) {
  auto encoded = message<schema::Proposer>::make([&](schema::Proposer::Builder to) {
    to.setNumber(of.number);
    auto refused = to.initRefused(static_cast<uint>(of.refused.size()));
    for (uint i = 0; i < refused.size(); ++i) refused.set(i, of.refused[i]);
    to.setSettled(of.settled);
    to.setBoot(of.boot);
  });
  return std::string{encoded.bytes()};
}

proposer decode_proposer(std::optional<std::string_view> bytes) {
  if (!bytes) return {};
  return message<schema::Proposer>::from_bytes(*bytes).read([](schema::Proposer::Reader from) {
    proposer out{from.getNumber(), {}, from.getSettled(), from.getBoot()};
    for (uint64_t one : from.getRefused()) out.refused.push_back(one);
    return out;
  });
}

std::string encode_state(const snapshot& from, uint64_t applied, const std::vector<decision>& own) {
  std::vector<write> records;
  each_cluster_record(from, [&](write one) { records.push_back(std::move(one)); });
  auto encoded = message<schema::ClusterState>::make([&](schema::ClusterState::Builder to) {
    to.setApplied(applied);
    put_writes(records, to.initRecords(static_cast<uint>(records.size())));
    to.setOwn(to_data(encode_decisions(own)));
  });
  return std::string{encoded.bytes()};
}

cluster_state decode_state(const snapshot& over, std::string_view bytes) {
  return message<schema::ClusterState>::from_bytes(bytes).read([&](schema::ClusterState::Reader from) {
    cluster_state out{from.getApplied(), take_writes(from.getRecords()), decode_decisions(to_string(from.getOwn()))};
    std::set<std::pair<table, std::string>> wanted;
    for (auto& one : out.records) wanted.emplace(one.where, one.key);
    each_cluster_record(over, [&](write one) {
      if (!wanted.contains({one.where, one.key})) out.records.push_back({one.where, std::move(one.key), std::nullopt});
    });
    return out;
  });
}

} // namespace troupe::replication
