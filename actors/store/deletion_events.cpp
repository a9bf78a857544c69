#include "actors/store/deletion_events.hpp"

#include "actors/records/event_subjects.hpp"
#include "actors/records/lifecycle_event.hpp"
#include "actors/records/record_changes.hpp"
#include "runtime/base/text.hpp"
#include "runtime/log.hpp"

namespace troupe {
namespace {

// The events of snapshots and backups have the subject of their instance or volume.
message<schema::Event> deletion_event(const record_change& gone, schema::Event::Reader cause) {
  auto address = gone.former_address();
  const auto& row = *resource_table_of(gone.where);
  bool is_part = row.parent == table::instances || row.parent == table::custom_volumes;
  record_key subject =
      is_part ? record_key{*row.parent, gone.from.substr(0, gone.from.rfind('/'))} : record_key{gone.where, gone.from};
  auto event = lifecycle_event({{}, event_project_of(address)}, event_kind_of(subject.first), event_entity_of(subject),
                               event_kind_of(gone.where) + "-deleted", address.path);
  return changed(event, [&](schema::Event::Builder out) {
    if (cause.hasRequestor()) out.setRequestor(cause.getRequestor());
    if (cause.hasAncestors()) out.setAncestors(cause.getAncestors());
    out.setOperation(cause.getOperation());
  });
}

bool is_own_lifecycle_event(const message<schema::Event>& event) {
  return event.read([](auto e) { return e.getType() == schema::Event::Type::LIFECYCLE && e.getOrigin() == 0; });
}

std::set<std::string> announced_deletions(const batch& change) {
  std::set<std::string> out;
  for (const auto& event : change.events)
    event.read([&](schema::Event::Reader e) {
      auto action = view(e.getAction()), source = view(e.getSource());
      if (action.ends_with("-deleted")) out.emplace(source.substr(0, source.find("?project=")));
    });
  return out;
}

} // namespace

void add_deletion_events(const store& db, batch& change) try {
  auto erases = [](const write& one) { return !one.value && resource_table_of(one.where) != nullptr; };
  if (std::ranges::none_of(change.writes, erases)) return;
  auto cause = std::ranges::find_if(change.events, is_own_lifecycle_event);
  if (cause == change.events.end()) return;
  auto records = db.read();
  auto announced = announced_deletions(change);
  std::vector<message<schema::Event>> added;
  for (const auto& one : record_changes(records, change))
    if (one.to.empty() && one.where != table::members && !announced.contains(one.former_address().path))
      added.push_back(cause->read([&](auto e) { return deletion_event(one, e); }));
  change.events.insert(cause, added.begin(), added.end());
} catch (const std::exception& broken) {
  log().error("Cannot add the events of deleted resources: {}", broken.what());
}

bool is_cascaded_deletion(const snapshot& records, schema::Event::Reader event) {
  if (!view(event.getAction()).ends_with("-deleted") || event.hasChanges() || event.getOperation().size() == 0)
    return false;
  auto next = load<schema::Event>(records, table::events, event_key(event.getSeq() + 1));
  auto is_top_level = has_word("instance-deleted storage-volume-deleted", view(event.getAction()));
  return next && !is_top_level && next->read([&](schema::Event::Reader e) {
    return view(e.getAction()).ends_with("-deleted") && e.getOperation() == event.getOperation();
  });
}

} // namespace troupe
