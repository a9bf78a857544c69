#include "actors/events/event_log.hpp"

#include "actors/events/durable_requests.hpp"
#include "actors/events/shared_subscriptions.hpp"
#include "actors/messaging/cluster_view.hpp"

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
      [&with = log->with, wanted]() -> rows_result {
        return reading([&]() -> rows_result {
          auto rows = read_rows(with.db.read(), wanted, rows_bytes_max);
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

sure_promise open(const log_ptr& log, const open_subscription& request) {
  auto promise = promise_of(log->self);
  auto refuse = [&](const error& why) {
    promise.deliver(why);
    return promise;
  };
  auto wanted = event_matcher::parse(request.filter);
  if (!wanted) return refuse(wanted.error());
  wanted = wanted->for_reader(request.head->who);
  if (log->clients.size() >= readers_max) return refuse({fault::busy, "There are too many subscribers"});
  if (request.snapshot && (request.start != start_at::now || !request.durable.empty()))
    return refuse({fault::invalid, "A subscription that starts with a snapshot cannot have a cursor or a name"});
  if (request.snapshot)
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
    for (auto& [id, one] : std::exchange(log->clients, {}))
      if (one.ended) one.ended({fault::busy, "The event log is being restarted; subscribe again"});
  });
  follow_shared_subscriptions(*log);
  return handlers{
      [log](const committed_ptr& done) {
        for (auto& event : done->events) log->ring.append(event);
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
        auto at = log->clients.find(more.id);
        if (at == log->clients.end()) return;
        at->second.reader.grant(more.credits);
        bring_on(*log, more.id);
      },
      [log](acknowledge_events what) { acknowledge_durable(*log, what); },
      [log](close_subscription which) { forget(*log, which.id); },
      [log](const log_line& line) { tell_line(*log, line); },
      [log](const open_subscription& request) { return open(log, request); },
      [log](list_durables) { return show_durables(*log); },
      [log](const find_durable& request) -> answers<durable_facts> {
        if (auto found = show_durable(*log, request.name)) return *found;
        return error{fault::not_found, "Subscription not found"};
      },
      [log](const delete_durable& request) {
        auto promise = promise_of(log->self);
        remove_durable(log, request.name, promise);
        return promise;
      },
      [log](standing_changed) { follow_shared_subscriptions(*log); },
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
