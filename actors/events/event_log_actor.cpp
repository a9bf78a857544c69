#include "actors/events/event_log.hpp"

#include "actors/events/durable_requests.hpp"
#include "actors/events/durable_scope.hpp"
#include "actors/events/shared_subscriptions.hpp"
#include "actors/events/watched_records.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/records/cluster_features.hpp"
#include "actors/records/project_shares.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

constexpr size_t readers_max = 10'000;
constexpr size_t rows_bytes_max = 64 << 20; // of all readers together that have not taken their rows yet

using rows_result = outcome<std::shared_ptr<snapshot_rows>>;

void open_with_rows(const log_ptr& log, const open_subscription& request, const event_matcher& wanted,
                    sure_promise promise) {
  auto done = [log, request, wanted, promise](rows_result rows) mutable {
    if (rows && log->rows_bytes + (*rows)->bytes > rows_bytes_max)
      rows = fail(fault::busy, "Too many snapshots are being read; try again later");
    if (!rows) return promise.deliver(rows.error());
    event_reader reader{wanted, request, {}};
    reader.begin_with(std::move(**rows));
    promise.deliver(admit(*log, request, std::move(reader)));
  };
  on_blocking_thread(
      log->self, log->with,
      [&with = log->with, wanted, render = request.render]() -> rows_result {
        return reading([&]() -> rows_result {
          auto rows = read_rows(with.db.read(), wanted, render, rows_bytes_max);
          if (!rows) return tl::unexpected{rows.error()};
          return std::make_shared<snapshot_rows>(std::move(*rows));
        });
      },
      std::move(done));
}

void open_at_start(const log_ptr& log, const open_subscription& request, const event_matcher& wanted,
                   const sure_promise& promise) {
  bool has_position = request.start != start_at::now && (request.portable || !request.from.position.empty());
  with_start(
      log, has_position, [&db = log->with.db, request] { return find_start(db, request); },
      [log, request, wanted, promise](const outcome<reader_start>& start) {
        start ? promise.deliver(admit(*log, request, {wanted, request, *start})) : promise.deliver(start.error());
      });
}

outcome<void> check_options(const event_log_data& log, const open_subscription& request) {
  if ((request.snapshot || request.watch) && (request.start != start_at::now || !request.durable.empty()))
    return fail(fault::invalid, "A subscription that starts with a snapshot cannot have a cursor or a name");
  if (!request.worker) return {};
  if (request.durable.empty()) return fail(fault::invalid, "A worker needs the name of a durable subscription");
  if (request.worker->prefetch < 1 || request.worker->prefetch > 1024)
    return fail(fault::invalid, "The prefetch of a worker must be between 1 and 1024");
  if (request.worker->ack_timeout_ms < 100 || request.worker->ack_timeout_ms > 86'400'000)
    return fail(fault::invalid, "The time for an acknowledgement must be between 0.1 seconds and one day");
  if (all_members_have_format(log.with.db.read(), automation_format)) return {};
  return fail(fault::unsupported, "Workers need a newer release on all cluster members");
}

void open_watch(event_log_data& log, const open_subscription& request, const event_matcher& wanted,
                const sure_promise& promise) {
  auto added = log.watches.add(++log.last_id, request, wanted);
  added ? promise.deliver(std::make_shared<subscription>(log.self->address(), log.last_id))
        : promise.deliver(added.error());
}

// Anybody on the Internet can cause the hits of an ACL, and must not lock its project out by that.
void count_for_project(share_ledger& ledger, const message<schema::Event>& event) {
  event.read([&](schema::Event::Reader e) {
    if (e.getAction() == "project-created") ledger.forget_events(e.getEntity());
    if (e.getAction() != "network-acl-hit") ledger.add_event(e.getProject(), event.bytes().size());
  });
}

void refuse_as_worker(event_log_data& log, uint64_t id) {
  end(log, id, {fault::invalid, "Only a worker can complete or retry single events"});
}

sure_promise open(const log_ptr& log, open_subscription request) {
  auto promise = promise_of(log->self);
  auto refuse = [&](const error& why) {
    promise.deliver(why);
    return promise;
  };
  auto wanted = event_matcher::parse(request.filter);
  if (!wanted) return refuse(wanted.error());
  wanted = wanted->for_reader(request.head->who, log->with.db);
  if (log->clients.size() >= readers_max) return refuse({fault::busy, "There are too many subscribers"});
  if (auto good = check_options(*log, request); !good) return refuse(good.error());
  if (!request.durable.empty()) request.durable = full_durable_name(*request.head, request.durable);
  if (request.watch)
    open_watch(*log, request, *wanted, promise);
  else if (request.worker)
    log->workers.join(
        ++log->last_id, request, [&data = *log, request] { return check_may_open(data, request); }, promise);
  else if (request.snapshot)
    open_with_rows(log, request, *wanted, promise);
  else if (!request.durable.empty())
    open_durable(log, request, promise);
  else
    open_at_start(log, request, *wanted, promise);
  return promise;
}

} // namespace

caf::behavior event_log(caf::event_based_actor* self, services& with) {
  auto log = std::make_shared<event_log_data>(self, with);
  self->attach_functor([log] { // who still listens has to come back
    error why{fault::busy, "The event log is being restarted; subscribe again"};
    log->watches.end_all(why);
    for (auto& [id, one] : std::exchange(log->clients, {}))
      if (one.ended) one.ended(why);
  });
  follow_shared_subscriptions(*log);
  remove_orphans(*log);
  return handlers{
      [log](const committed_ptr& done) {
        for (auto& event : done->events) {
          log->ring.append(event);
          count_for_project(*log->with.shares, event);
        }
        schedule_fan_out(*log);
      },
      [log](events_rewritten) -> answers<void> {
        log->ring.skip_to(log->ring.last());
        return {};
      },
      [log](fan_out) {
        log->fanning_out = false;
        bring_all_on(*log);
      },
      [log](grant_credits more) {
        log->watches.grant(more.id, more.credits);
        log->workers.start(more.id);
        auto at = log->clients.find(more.id);
        if (at == log->clients.end()) return;
        at->second.reader.grant(more.credits);
        bring_on(*log, more.id);
      },
      [log](acknowledge_events what) {
        log->workers.has(what.id) ? log->workers.complete({what.id, {what.seq}}) : acknowledge_durable(*log, what);
      },
      [log](const complete_events& what) {
        log->workers.has(what.id) ? log->workers.complete(what) : refuse_as_worker(*log, what.id);
      },
      [log](const retry_event& what) {
        log->workers.has(what.id) ? log->workers.retry(what) : refuse_as_worker(*log, what.id);
      },
      [log](const watched_changed& changed) {
        log->watches.note(changed.which);
        if (std::ranges::count(changed.which, table::projects, &record_key::first) > 0) remove_orphans(*log);
      },
      [log](const open_group_reader& group) {
        auto promise = promise_of(log->self);
        open_durable(log, group.request, promise);
        return promise;
      },
      [log](close_subscription which) {
        log->watches.remove(which.id);
        log->workers.leave(which.id);
        forget(*log, which.id);
      },
      [log](const log_line& line) { tell_line(*log, line); },
      [log](const open_subscription& request) { return open(log, request); },
      [log](const list_durables& request) {
        durable_list out;
        for (auto& one : show_durables(*log))
          if (auto shown = as_seen_by(*request.head, one)) out.push_back(std::move(*shown));
        return out;
      },
      [log](const find_durable& request) -> answers<durable_facts> {
        const auto& head = *request.head;
        if (auto found = as_seen_by(head, show_durable(*log, full_durable_name(head, request.name)))) return *found;
        return error{fault::not_found, "Subscription not found"};
      },
      [log](const delete_durable& request) {
        auto promise = promise_of(log->self);
        remove_durable(log, request, promise);
        return promise;
      },
      [log](standing_changed) {
        follow_shared_subscriptions(*log);
        remove_orphans(*log);
        log->watches.note({{table::members, ""}});
      },
      [log](const records_changed& changed) {
        for (auto& [where, key] : changed.which)
          follow_shared_subscription(*log, key.substr(shared_subscription_key("").size()));
      },
      [log](event_tick) { tick(*log); },
      [log](save_acknowledged) { save_now(*log); },
      [](const resume& back) { back.run(); },
  };
}

} // namespace troupe
