#include "actors/messaging/commit.hpp"
#include "messages/try.hpp"

namespace troupe {
namespace {

capnp::Data::Reader as_data(std::string_view bytes) {
  return {reinterpret_cast<const kj::byte*>(bytes.data()), bytes.size()};
}
std::string_view as_bytes(capnp::Data::Reader data) { return {data.asChars().begin(), data.size()}; }

template <class Record>
void encode_records(capnp::List<mail::Batch::Record>::Builder into, const std::vector<Record>& from) {
  for (unsigned i = 0; i < into.size(); ++i) {
    into[i].setTable(static_cast<uint8_t>(from[i].where));
    into[i].setKey(capnp::Text::Reader{from[i].key.c_str(), from[i].key.size()}); // a key may hold zero bytes
    if (from[i].value) into[i].setValue(as_data(*from[i].value));
  }
}

template <class Record>
std::vector<Record> decode_records(capnp::List<mail::Batch::Record>::Reader from) {
  std::vector<Record> out;
  out.reserve(from.size());
  for (auto each : from) {
    out.push_back({static_cast<table>(each.getTable()), text(each.getKey()), std::nullopt});
    if (each.hasValue()) out.back().value = as_bytes(each.getValue());
  }
  return out;
}

} // namespace

void encode(mail::Batch::Builder into, const batch& from) {
  encode_records(into.initConditions(count(from.conditions)), from.conditions);
  encode_records(into.initWrites(count(from.writes)), from.writes);
  auto events = into.initEvents(count(from.events));
  for (unsigned i = 0; i < events.size(); ++i) events.set(i, as_data(from.events[i].bytes()));
  auto renames = into.initRenames(count(from.renames));
  for (unsigned i = 0; i < renames.size(); ++i) {
    renames[i].setTable(static_cast<uint8_t>(from.renames[i].where));
    renames[i].setFrom(from.renames[i].from);
    renames[i].setTo(from.renames[i].to);
  }
}

batch decode(mail::Batch::Reader from) {
  batch out{decode_records<condition>(from.getConditions()), decode_records<write>(from.getWrites())};
  for (auto event : from.getEvents()) out.events.push_back(message<schema::Event>::from_bytes(as_bytes(event)));
  for (auto each : from.getRenames())
    out.renames.push_back({static_cast<table>(each.getTable()), text(each.getFrom()), text(each.getTo())});
  return out;
}

size_t words_in(const batch& what) {
  size_t bytes = 512;
  for (auto& one : what.conditions) bytes += 48 + one.key.size() + (one.value ? one.value->size() : 0);
  for (auto& one : what.writes) bytes += 48 + one.key.size() + (one.value ? one.value->size() : 0);
  for (auto& event : what.events) bytes += 8 + event.bytes().size();
  return bytes / sizeof(capnp::word);
}

void commit(caf::event_based_actor* self, const services& with, const batch& what,
            std::function<void(outcome<void>)> then) {
  ask<void>(self, with.find(role::store), propose{what}, std::move(then));
}

void propose_quietly(caf::event_based_actor* self, const services& with, const batch& what) {
  commit(self, with, what, [](const outcome<void>& done) {
    if (!done) log().error("Cannot commit a change to the database: {}", done.error().message);
  });
}

void commit_planned(caf::event_based_actor* self, const services& with, change_plan plan,
                    std::function<void(outcome<void>)> then, unsigned tries) {
  auto change = plan(with.db.read());
  if (!change) return then(tl::unexpected{change.error()});
  if (change->writes.empty() && change->events.empty()) return then({});
  commit(self, with, *change,
         [self, &with, plan = std::move(plan), then = std::move(then), tries](const outcome<void>& done) {
           if (done || done.error().code != fault::precondition || tries <= 1) return then(done);
           commit_planned(self, with, plan, then, tries - 1);
         });
}

outcome<void> commit_and_wait(const services& with, const batch& what) {
  return read_answer<void>(ask_and_wait(with.system, with.find(role::store), propose{what}));
}

outcome<void> commit_planned_and_wait(const services& with, const change_plan& plan) {
  constexpr int tries = 256; // fifty members report at once
  for (int attempt = 1;; ++attempt) {
    auto change = TRY(plan(with.db.read()));
    if (change.writes.empty() && change.events.empty()) return {};
    auto done = commit_and_wait(with, change);
    if (done || done.error().code != fault::precondition || attempt == tries) return done;
  }
}

} // namespace troupe
