#include "actors/events/durable_requests.hpp"

#include "actors/events/durable_scope.hpp"
#include "actors/events/shared_subscriptions.hpp"
#include "actors/messaging/fiber_requests.hpp"
#include "actors/records/names.hpp"
#include "messages/try.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

constexpr size_t durables_max = 1'000, durables_of_project_max = 20;

outcome<void> check_durable_name(std::string_view name) {
  if (auto project = project_of_durable(name); !project.empty()) TRY(check_plain_name("Project", project));
  return check_plain_name("Subscription", short_durable_name(name).substr(is_cluster_subscription(name) ? 1 : 0));
}

std::set<std::string> durable_names(const event_log_data& log) {
  auto shared = shared_subscription_names(log.with.db.read());
  std::set<std::string> out{shared.begin(), shared.end()};
  for (auto& one : log.durables.list()) out.insert(one.name);
  return out;
}

// The newest reader of a durable subscription takes over: its older connection may be dead without knowing it.
void serve_durable(const log_ptr& log, const open_subscription& request, const event_filter& filter,
                   const reader_start& start, const sure_promise& promise) {
  auto wanted = event_matcher::parse(filter);
  if (!wanted) return promise.deliver(wanted.error());
  if (auto project = project_of_durable(request.durable); !project.empty())
    wanted = wanted->for_reader({.level = trust::restricted, .projects = {project}}, log->with.db);
  end_reader_of(*log, request.durable, taken_by_another_reader());
  auto made = admit(*log, request, {std::move(*wanted), request, start});
  publish_soon(*log, request.durable);
  publish_now(log);
  promise.deliver(std::move(made));
}

void reopen_durable(const log_ptr& log, const open_subscription& request, const durable_facts& known,
                    const sure_promise& promise) {
  auto find = [&db = log->with.db, from = known.acknowledged, portable = request.portable] {
    return find_start_by_number(db, from, portable);
  };
  end_reader_of(*log, known.name, taken_by_another_reader()); // so that it acknowledges nothing during the search
  with_start(log, true, find, [log, request, known, promise](const outcome<reader_start>& start) {
    auto* now = log->durables.find(known.name);
    if (!now || now->created_at != known.created_at) return open_durable(log, request, promise);
    start ? serve_durable(log, request, known.filter, *start, promise) : promise.deliver(start.error());
  });
}

event_cursor first_acknowledged(const event_log_data& log, event_cursor from, const reader_start& start) {
  if (!start.lost) {
    auto position = position_text(log.origin.in_cluster, start.position.counts_text(start.next - 1));
    return {log.origin.epoch, log.origin.member, start.next - 1, position};
  }
  if (!from.position.empty()) from.epoch = 0; // the number may be that of another member with the same host name
  return from;                                // so that the gap is reported again until it is acknowledged
}

/// `begin`: where it starts in this log.
void add_durable(const log_ptr& log, const open_subscription& request, durable_facts made,
                 const open_subscription& begin, const sure_promise& promise) {
  auto add = [log, request, made, from = begin.from, promise](const outcome<reader_start>& start) mutable {
    if (log->durables.find(made.name)) return open_durable(log, request, promise); // another request was faster
    if (!start) return promise.deliver(start.error());
    made.acknowledged = first_acknowledged(*log, from, *start);
    commit(log->self, log->with, {{}, {log->durables.add(made)}},
           [log, request, filter = made.filter, start = *start, promise](const outcome<void>& kept) {
             if (kept && !log->durables.find(request.durable)) return promise.deliver(subscription_deleted());
             if (kept) return serve_durable(log, request, filter, start, promise);
             static_cast<void>(erase_durable(*log, request.durable));
             end_reader_of(*log, request.durable, kept.error());
             promise.deliver(kept.error());
           });
  };
  with_start(
      log, true, [&db = log->with.db, begin] { return find_start(db, begin); }, add);
}

void create_durable(const log_ptr& log, const open_subscription& request, const sure_promise& promise) {
  if (auto good = check_durable_name(request.durable); !good) return promise.deliver(good.error());
  auto project = project_of_durable(request.durable);
  size_t siblings = std::ranges::count(durable_names(*log), project, project_of_durable);
  if (siblings >= (project.empty() ? durables_max : durables_of_project_max))
    return promise.deliver(error{fault::too_large, "There are too many durable subscriptions"});
  durable_facts made{request.durable, request.filter, {}};
  made.created_at = now_ns();
  made.owner = request.head->who.username;
  if (!may_use_durable(*request.head, made))
    return promise.deliver(error{fault::forbidden, "You can follow the events of your projects only"});
  if (auto bound = bind_to_project(log->with.db.read(), made); !bound) return promise.deliver(bound.error());
  add_durable(log, request, std::move(made), request, promise);
}

void take_durable(const log_ptr& log, const open_subscription& request, const shared_subscription& shared,
                  const sure_promise& promise) {
  if (shared.holder == own_member(log->with.db.read())) {
    auto begin = request;
    begin.start = start_at::cursor;
    begin.from = shared.facts.acknowledged;
    return add_durable(log, request, shared.facts, begin, promise);
  }
  commit_planned(
      log->self, log->with, [name = request.durable](const snapshot& records) { return plan_claim(records, name); },
      [log, request, promise](const outcome<void>& claimed) {
        claimed ? open_durable(log, request, promise) : promise.deliver(claimed.error());
      });
}

} // namespace

outcome<void> check_may_open(const event_log_data& log, const open_subscription& request) {
  auto known = show_durable(log, request.durable);
  auto named = "The subscription \"" + short_durable_name(request.durable) + '"';
  if (!known || is_orphan(log.with.db.read(), *known)) return fail(fault::busy, named + " is being deleted; try again");
  if (!may_use_durable(*request.head, *known)) return fail(fault::forbidden, named + " belongs to another user");
  auto filter = request.filter;
  if (auto project = project_of_durable(request.durable); !project.empty() && filter.subjects.empty())
    filter.subjects = {subject_part(project) + ".>"};
  if (request.filter != event_filter{} && filter != known->filter)
    return fail(fault::already_exists, named + " has a different filter; omit the filter, or delete the subscription");
  if (!request.worker && known->workers > 0) return fail(fault::in_use, named + " has workers; join it as a worker");
  return {};
}

void open_durable(const log_ptr& log, const open_subscription& request, const sure_promise& promise) {
  follow_shared_subscription(*log, request.durable);
  auto* own = log->durables.find(request.durable);
  bool may_exist = !own && check_durable_name(request.durable);
  auto shared = may_exist ? find_shared_subscription(log->with.db.read(), request.durable) : std::nullopt;
  if (!own && !shared) return create_durable(log, request, promise);
  if (auto good = check_may_open(*log, request); !good) return promise.deliver(good.error());
  own ? reopen_durable(log, request, durable_facts{*own}, promise) : take_durable(log, request, *shared, promise);
}

void acknowledge_durable(event_log_data& log, const acknowledge_events& what) {
  auto at = log.clients.find(what.id);
  if (at == log.clients.end()) return;
  auto& one = at->second;
  if (one.durable.empty())
    return end(log, what.id, {fault::invalid, "Only a durable subscription can be acknowledged"});
  if (what.seq > one.reader.told())
    return end(log, what.id, {fault::invalid, "An event was acknowledged that was not delivered"});
  log.durables.acknowledge(one.durable, {log.origin.epoch, log.origin.member, what.seq}, now_ns());
  publish_soon(log, one.durable);
}

void remove_durable(const log_ptr& log, const delete_durable& request, const sure_promise& promise) {
  auto name = full_durable_name(*request.head, request.name);
  if (!as_seen_by(*request.head, show_durable(*log, name)))
    return promise.deliver(error{fault::not_found, "Subscription not found"});
  auto records = log->with.db.read();
  auto* found = log->durables.find(name);
  auto own = found ? std::optional{*found} : std::nullopt;
  auto shared = find_shared_subscription(records, name);
  batch change;
  // Also if the cluster has no copy yet: its publication may be on its way.
  if (is_cluster_subscription(name) && is_clustered(records) &&
      (!own || own->is_shared || !shared || shared->holder == own_member(records)))
    change.writes.push_back(erase(table::counters, shared_subscription_key(name)));
  end_reader_of(*log, name, subscription_deleted());
  change.writes.push_back(erase_durable(*log, name));
  commit(log->self, log->with, change, [log, own, promise](const outcome<void>& done) {
    if (!done && own && !log->durables.find(own->name)) static_cast<void>(log->durables.add(*own));
    answer(promise, done);
  });
}

std::optional<durable_facts> show_durable(const event_log_data& log, const std::string& name) {
  auto records = log.with.db.read();
  auto* own = log.durables.find(name);
  if (!own) {
    auto shared = check_durable_name(name) ? find_shared_subscription(records, name) : std::nullopt;
    return shared ? std::optional{std::move(shared->facts)} : std::nullopt;
  }
  auto out = *own;
  out.connected = has_reader(log, name);
  log.workers.describe(out);
  out.location = shown_location(records, own_location(records));
  auto last = records.last_seq();
  bool ours = out.acknowledged.epoch == log.origin.epoch && out.acknowledged.member == log.origin.member;
  out.lag = !ours ? last : last - std::min(last, out.acknowledged.seq);
  if (ours) out.acknowledged.position.clear(); // it may be older than the number
  return out;
}

durable_list show_durables(const event_log_data& log) {
  durable_list out;
  for (auto& name : durable_names(log))
    if (auto one = show_durable(log, name)) out.push_back(std::move(*one));
  return out;
}

std::optional<durable_facts> as_seen_by(const header& head, std::optional<durable_facts> facts) {
  if (!facts || !may_use_durable(head, *facts)) return std::nullopt;
  if (!uses_full_durable_names(head.who)) facts->name = short_durable_name(facts->name);
  return facts;
}

// A deletion that lacks a quorum is repeated at the next change of the standing.
void remove_orphans(const event_log_data& log) {
  for (const auto& one : show_durables(log))
    if (is_orphan(log.with.db.read(), one)) request_and_ignore(log.self, handle_of(log.self), delete_durable{one.name});
}

} // namespace troupe
