#include "actors/operations/live_starts.hpp"

#include "actors/messaging/commit.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/event_cause.hpp"
#include "messages/json_text.hpp"
#include "runtime/log.hpp"

#include <caf/event_based_actor.hpp>
#include <nlohmann/json.hpp>

namespace troupe {

namespace {

/// LXD's event for a command. It shares the commit of the operation.
message<schema::Event> exec_event(schema::Operation::Reader op) {
  auto name = text(op.getEntity()).substr(view(op.getEntity()).rfind('/') + 1);
  auto event = lifecycle_event({{}, text(op.getProject())}, "instance", name, "instance-exec", "/1.0/instances/" + name,
                               {{"command", dump_json(parse_json(view(op.getMetadata()))["command"])}});
  return changed(event, [&](schema::Event::Builder out) {
    if (op.getOwner().getProtocol() != schema::Principal::Protocol::INTERNAL) out.setRequestor(op.getOwner());
  });
}

} // namespace

void live_starts::store(const operation_record& record, const std::function<void(const outcome<void>&)>& stored) {
  batch start;
  add_writes(start, record, journal_running);
  add_index(start, record, record.read([](auto op) { return text(op.getRequestDigest()); }));
  start.events.push_back(operation_event(record));
  if (record.read([](auto op) { return view(op.getKind()) == "instance.exec"; }))
    start.events.push_back(record.read(exec_event));
  mark_cause(start, record);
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
