#include "gateway/apply/revert_plan.hpp"

#include "actors/events/subscription.hpp"
#include "actors/records/names.hpp"
#include "actors/store/deletion_events.hpp"
#include "gateway/apply/applied_record.hpp"
#include "gateway/apply/document.hpp"
#include "gateway/apply/event_reverse.hpp"
#include "gateway/apply/resource_trail.hpp"
#include "gateway/views/event_scope.hpp"
#include "messages/config_key.hpp"
#include "messages/time.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

outcome<message<schema::Event>> find_event(const api_session& session, const std::string& name) {
  auto seq = parse_number<uint64_t>(name);
  if (!seq) {
    auto cursor = parse_event_cursor(name);
    if (!cursor) return fail(fault::invalid, '"' + name + "\" is neither the number nor the cursor of an event");
    if (cursor->epoch != session.with.db.epoch() || cursor->member != session.with.db.member())
      return fail(fault::invalid, "The cursor is from the event log of another server or cluster member");
    seq = cursor->seq;
  }
  auto event = load<schema::Event>(session.with.db.read(), table::events, event_key(*seq));
  auto is_visible = [&who = session.head.who, &db = session.with.db](schema::Event::Reader e) {
    return event_matcher::parse({})->for_reader(who, db).matches(facts_of(e)) &&
           may_follow(who, view(e.getProject())) &&
           (e.getAction() == "document-applied" || may_see_changes(db, who, e));
  };
  if (!event || !event->read(is_visible)) return fail(fault::not_found, "Event not found; it may have expired");
  return *event;
}

/// Reverts the changes of an apply, last first. Of a resource that it has created or deleted, only that counts.
class apply_reverter {
public:
  apply_reverter(revert_session session, std::vector<std::string>& notes)
      : session_{std::move(session)}, notes_{notes} {}

  outcome<planned_changes> plan(schema::Event::Reader applied) && {
    auto members = all_members(session_.with.db.read());
    std::erase_if(members, [](auto& one) { return !one.online || one.state == member_state::JOINING; });
    TRY(await_events_of(session_.with, members));
    auto events = TRY(events_of_operation(session_.with.db, applied));
    for (const auto& event : events)
      event.read([&](schema::Event::Reader e) {
        if (view(e.getAction()).ends_with("-created"))
          created_.emplace(subject_of_event(e).key(), text(e.getOperation()));
        if (e.getAction() == "instance-created") instance_creations_.insert(text(e.getOperation()));
      });
    for (auto event = events.rbegin(); event != events.rend(); ++event)
      TRY(event->read([&](auto e) { return add(e); }));
    auto rank = [](const planned_change& one) {
      return one.action == "delete" ? 2 : has_word("start freeze", one.action) ? 1 : 0;
    };
    std::ranges::stable_sort(session_.earlier, {}, rank);
    notes_.push_back("This reverts the apply of " + to_rfc3339(applied.getTime()) + ", event " +
                     std::to_string(applied.getSeq()));
    if (!deleted_.empty())
      notes_.emplace_back("The document manages what comes back only after an apply that lists it");
    for (const auto& one : session_.earlier) TRY(check_still_listed(one, applied));
    return std::move(session_.earlier);
  }

private:
  bool is_image_volume(const resource_ref& of) const {
    return of.type == "storage_volume" && instance_creations_.contains(std::string{get(created_, of.key())});
  }

  outcome<void> check_still_listed(const planned_change& one, schema::Event::Reader applied) const {
    if (one.action != "delete" || session_.force) return {};
    auto listings = find_applied_record(session_.with.db.read(), one.of).value_or(applied_record{}).listings;
    bool is_own = listings.erase(in_project(view(applied.getProject()), view(applied.getEntity()))) > 0 ||
                  applied.getEntity() == "unnamed" || is_image_volume(one.of);
    if (is_own && std::ranges::all_of(listings, [](const auto& other) { return other.first.ends_with('/'); }))
      return {};
    return failure_of(
        one.of,
        {fault::in_use, "It was released, or another document lists it; force the revert to delete it all the same"});
  }

  outcome<void> add(schema::Event::Reader event) {
    auto of = subject_of_event(event);
    auto action = view(event.getAction()), verb = action.substr(action.rfind('-') + 1);
    if (std::ranges::count(document_lists(), of.type, &document_list::type) == 0) return {}; // an image, a trash entry
    if (is_cascaded_deletion(session_.with.db.read(), event)) return {};
    if (!may_see_changes(session_.with.db, session_.head.who, event))
      return fail(fault::forbidden, "not authorized: the apply has changed a resource that you may not see");
    bool is_new = created_.contains(of.key()) || created_.contains(applied_key("", "/1.0/projects/" + of.project));
    if ((is_new && verb != "created") || (verb == "updated" && event.getChanges().size() == 0)) return {};
    if (auto deleted = deleted_.find(of.key()); deleted != deleted_.end()) {
      if (has_word("stopped shutdown", verb) && !deleted->second)
        session_.earlier.push_back({"start", of, {{{"state"}, "stopped", "running"}}});
      return {};
    }
    bool is_back = verb == "deleted" && !of.id.empty() && TRY(session_.find(of));
    if (verb == "deleted") deleted_[of.key()] = is_back;
    if (is_back) return {};
    auto changes = reverse_of_event(session_, event);
    if (!changes) return leave_out(of, changes.error());
    std::ranges::move(*changes, std::back_inserter(session_.earlier));
    return {};
  }

  outcome<void> leave_out(const resource_ref& of, const error& why) {
    if (why.code != fault::unsupported) return tl::unexpected{why};
    if (!session_.force)
      return fail(why.code, why.message + ". Force the revert to undo the rest of the apply", of.url());
    notes_.push_back("Not reverted: " + why.message);
    if (deleted_.contains(of.key())) deleted_[of.key()] = true;
    return {};
  }

  revert_session session_;
  std::vector<std::string>& notes_;
  config_map created_;                       // their keys, and the operations
  std::set<std::string> instance_creations_; // operations
  std::map<std::string, bool> deleted_;      // and whether the revert leaves them alone
};

} // namespace

outcome<change_set> plan_revert(const api_session& session, const std::string& event, bool force) {
  return TRY(find_event(session, event)).read([&](schema::Event::Reader found) -> outcome<change_set> {
    if (found.getType() != schema::Event::Type::LIFECYCLE)
      return fail(fault::unsupported, "Only lifecycle events can be reverted");
    revert_session reverting{session, force};
    std::vector<std::string> notes;
    bool is_apply = found.getAction() == "document-applied";
    auto changes = TRY(is_apply ? apply_reverter(reverting, notes).plan(found) : reverse_of_event(reverting, found));
    std::set<std::string> changing;
    for (const auto& one : changes)
      if (one.action == "update") changing.insert(one.of.key());
    auto number = std::to_string(found.getSeq());
    change_set out{"apply.revert", "Reverting a change", "event/" + number,
                   lifecycle_event(session.head, "event", number, "event-reverted", "/1.0/events/history",
                                   {{"action", text(found.getAction())}, {"url", subject_of_event(found).url()}}),
                   std::move(changes)};
    out.notes = std::move(notes);
    out.reverts_apply = is_apply;
    TRY(check_deletions(session, out, changing));
    return out;
  });
}

outcome<change_set> plan_document_revert(const api_session& session, const std::string& name, bool force) {
  TRY(check_plain_name("Document", name));
  auto keys = keys_of(session.with.db.read(), table::history, history_prefix("document", session.head.project, name));
  for (auto key = keys.rbegin(); key != keys.rend(); ++key) {
    auto event = load<schema::Event>(session.with.db.read(), table::events, event_key(event_seq(*key)));
    if (event && event->read([](auto e) { return e.getAction() == "document-applied"; }))
      return plan_revert(session, std::to_string(event_seq(*key)), force);
  }
  return fail(fault::not_found, "The history has no apply of this document");
}

} // namespace troupe
