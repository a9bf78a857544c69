#include "actors/events/sink.hpp"

#include "actors/events/sink_failover.hpp"
#include "actors/events/sink_setup.hpp"
#include "actors/events/sink_tasks.hpp"
#include "actors/events/sink_writes.hpp"
#include "actors/events/sinks.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/records/members.hpp"
#include "actors/records/records.hpp"
#include "backends/sink/sink_config.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <caf/event_based_actor.hpp>
#include <deque>

namespace troupe {

// INTERNAL messages of a sink to itself.
struct sink_delivery { // from the events actor, through the subscription's function
  uint64_t reader = 0;
  delivery what;
};
struct sink_reader_ended {
  uint64_t reader = 0;
  error why;
};
struct sink_retry {};
struct sink_subscribe {};
struct sink_saved_a_while_ago {};

namespace {

constexpr int64_t sink_warning_ns = 20 * second_ns; // a receiver that only restarts raises none
constexpr unsigned refusals_max = 5;                // then the event is a dead letter
constexpr unsigned failures_max = 3;                // then one event may be to blame, and is looked for
constexpr size_t dead_letters_max = 1000;
constexpr std::chrono::milliseconds first_delay{200}, longest_delay{30'000};
constexpr std::chrono::seconds sink_save_period{1};
constexpr std::chrono::seconds cluster_wait{5}; // at the start, to learn what the leader has delivered meanwhile

using sink_status_record = message<schema::SinkStatus>;

struct queued_delivery : delivery {
  bool is_backlog = false; // of another member
};

struct sink_data {
  services& with;
  caf::event_based_actor* self;
  blocking_pool& threads;
  const std::string name;
  std::shared_ptr<sink_writer> writer;
  sink_setup setup{with.db.read(), name};
  sink_status_record status;
  bool has_gathered = false; // of a grouped sink: it has waited for more events

  uint64_t reader = 0; // which subscription is listened to
  subscription_ptr subscription;
  event_cursor read, done; // received, and finished with
  std::deque<queued_delivery> waiting;

  sink_failover failover{name};
  uint64_t last_reader = 0, backlog_reader = 0;
  subscription_ptr backlog;
  bool recording = false, needs_backlog_check = true;

  bool writing = false, resting = false; // resting: until the next attempt
  unsigned failures = 0;                 // one after the other
  unsigned refusals = 0;                 // of the first that waits
  bool doubtful = false;                 // the last failure may have been about the first that waits
  size_t sent = 0, alone = 0;            // last time; how many go one by one
  bool saving = false, unsaved = false;
  std::vector<sure_promise> stopping;
};
using sink_ptr = std::shared_ptr<sink_data>;

void write_next(const sink_ptr& me);

std::chrono::milliseconds delay_after(unsigned failures) {
  return std::min(longest_delay, first_delay * (1 << std::min(failures, 10u)));
}

// ---- what is kept

template <class Change>
void note(const sink_ptr& me, Change&& change) {
  me->status = changed(me->status, [&](schema::SinkStatus::Builder status) {
    status.setEpoch(me->done.epoch);
    status.setMember(me->done.member);
    status.setSeq(me->done.seq);
    change(status);
  });
}

void commit(const sink_ptr& me, batch change, std::function<void(outcome<void>)> then) {
  change.writes.push_back(put(table::sink_statuses, me->name, me->status));
  commit(me->self, me->with, change, std::move(then));
}

// Apart from the status, because it needs a quorum.
void record_progress(const sink_ptr& me) {
  auto standing = me->with.cluster->now();
  if (me->recording || !standing.current || standing.leader == 0) return;
  me->failover.note_own(me->done);
  auto change = me->failover.unrecorded(me->with.db.read(), standing.leads());
  if (change.writes.empty()) return;
  me->recording = true;
  commit(me->self, me->with, change, [me](const outcome<void>&) {
    send_later(me->self, sink_save_period, resume{[me] {
                 me->recording = false;
                 record_progress(me);
               }});
  });
}

// At once if the last time is a while ago, else when it is.
void save_soon(const sink_ptr& me) {
  record_progress(me);
  if (std::exchange(me->saving, true)) {
    me->unsaved = true;
    return;
  }
  me->unsaved = false;
  commit(me, {}, [me](const outcome<void>& saved) {
    if (!saved) log().warn("Cannot save the state of sink {}: {}", me->name, saved.error().message);
    send_later(me->self, sink_save_period, sink_saved_a_while_ago{});
  });
}

void end(const sink_ptr& me) {
  me->recording = false;
  record_progress(me);
  commit(me, {}, [me](const outcome<void>&) { // not kept: some events are sent once more
    for (auto& promise : me->stopping) promise.deliver();
    me->self->quit();
  });
}

// ---- the way in

size_t own_waiting(const sink_ptr& me) {
  return static_cast<size_t>(std::ranges::count(me->waiting, false, &queued_delivery::is_backlog));
}

// A bookmark in the queue marks the end of the backlog.
bool is_backlog_end(const delivery& one) { return one.what == delivery::kind::bookmark; }

void end_backlog(const sink_ptr& me) {
  me->backlog_reader = 0;
  me->backlog = nullptr;
  me->failover.end_backlog();
}

void move_on(const sink_ptr& me, size_t finished) {
  uint32_t own = 0, backlog = 0;
  for (size_t i = 0; i < finished; ++i, me->waiting.pop_front()) {
    auto& one = me->waiting.front();
    one.is_backlog ? me->failover.note_backlog(one) : void(me->done = one.at);
    ++(one.is_backlog ? backlog : own);
  }
  if (own_waiting(me) == 0) me->done = me->read; // bookmarks came behind
  me->refusals = 0;
  me->alone -= std::min(me->alone, finished);
  if (me->subscription) me->subscription->grant(own);
  if (me->backlog) me->backlog->grant(backlog);
}

void receive_backlog(const sink_ptr& me, const delivery& one) {
  auto is_wanted = [&](auto e) { return me->failover.is_in_backlog(e.getOrigin()) && me->setup.wants(me->with.db, e); };
  if (one.what == delivery::kind::event && !one.event.read(is_wanted)) return me->backlog->grant(1);
  if (is_backlog_end(one)) {
    me->backlog_reader = 0;
    me->backlog = nullptr;
  }
  me->waiting.push_back({one, true});
  write_next(me);
}

bool is_for_this_member(const sink_ptr& me, schema::Event::Reader event) {
  if (event.getOrigin() == 0) return true;
  auto records = me->with.db.read();
  return event.getOrigin() == own_member(records) && !me->failover.was_taken_over(records, event);
}

void receive(const sink_ptr& me, const sink_delivery& one) {
  if (one.reader == me->backlog_reader) return receive_backlog(me, one.what);
  if (one.reader != me->reader) return;
  me->read = one.what.at;
  bool is_own = one.what.what == delivery::kind::event && one.what.event.read([&](auto event) {
    return is_for_this_member(me, event) && me->setup.wants(me->with.db, event);
  });
  if (is_own || one.what.what == delivery::kind::gap) {
    me->waiting.push_back({one.what});
    return write_next(me);
  }
  me->subscription->grant(1);
  if (own_waiting(me) > 0) return;
  me->done = me->read;
  note(me, [](auto) {});
  save_soon(me);
}

std::string url_of(const sink_ptr& me) { return "/1.0/sinks/" + me->name; }

void rest(const sink_ptr& me, const error& why, std::chrono::seconds pause = {}, bool gone = false) {
  auto attempt = me->failures++;
  if (attempt == 0) log().warn("Sink {} waits for its receiver: {}", me->name, why.message);
  note(me, [&](schema::SinkStatus::Builder status) {
    status.setFailed(status.getFailed() + 1);
    status.setFailing(true);
    if (status.getFailingSince() == 0) status.setFailingSince(now_ns());
    if (!gone && now_ns() + pause.count() * second_ns - status.getFailingSince() >= sink_warning_ns)
      raise_warning(me->with, sink_fails, "", url_of(me), why.message);
    status.setLastError(why.message);
    status.setLastErrorAt(now_ns());
    status.setWaitsUntil(pause.count() > 0 ? now_ns() + std::chrono::nanoseconds{pause}.count() : 0);
    status.setStopped(gone);
  });
  save_soon(me);
  me->resting = true;
  if (gone)
    return raise_warning(me->with, warnings::sink_stopped, "", url_of(me),
                         why.message + "; update the sink to resume delivery");
  // Where only the first event is not taken, the way is free.
  auto delay = delay_after(me->refusals > 0 ? me->refusals - 1 : attempt);
  send_later(me->self, std::max<std::chrono::milliseconds>(delay, pause), sink_retry{});
}

void open_reader(const sink_ptr& me, uint64_t reader, const event_cursor& from,
                 const std::function<void(const outcome<subscription_ptr>&)>& then) {
  open_subscription wanted;
  wanted.filter = me->setup.filter;
  wanted.start = start_at::cursor;
  wanted.from = from;
  wanted.portable = true;
  auto to = me->self->address(); // not a handle: a subscription keeps no sink alive
  wanted.deliver = [to, reader, sends_changes = me->setup.sends_changes](delivery what) {
    if (!sends_changes && what.event.read([](auto event) { return event.hasChanges(); }))
      what.event = changed(what.event, [](auto event) { event.disownChanges(); });
    if (auto sink = caf::actor_cast<caf::actor>(to)) post(sink, sink_delivery{reader, what});
  };
  wanted.ended = [to, reader](const error& why) {
    if (auto sink = caf::actor_cast<caf::actor>(to)) post(sink, sink_reader_ended{reader, why});
  };
  auto events = me->with.find(role::events);
  if (!events) return then(fail(fault::busy, "The event log is restarting"));
  ask<subscription_ptr>(me->self, events, std::move(wanted), then);
}

void subscribe(const sink_ptr& me) {
  me->reader = ++me->last_reader;
  open_reader(me, me->reader, {me->read.epoch, me->read.member, me->read.seq},
              [me](const outcome<subscription_ptr>& made) {
                if (!made) {
                  log().warn("Sink {} cannot read the event log: {}", me->name, made.error().message);
                  return send_later(me->self, delay_after(me->failures), sink_subscribe{});
                }
                me->subscription = *made;
                me->subscription->grant(me->setup.window() - static_cast<uint32_t>(own_waiting(me)));
              });
}

void retry_backlog(const sink_ptr& me) {
  end_backlog(me);
  send_later(me->self, sink_save_period, standing_changed{});
}

void begin_backlog(const sink_ptr& me) {
  auto from = me->failover.begin_backlog(me->with.db.read());
  if (!from) return;
  auto reader = me->backlog_reader = ++me->last_reader;
  open_reader(me, reader, *from, [me, reader](const outcome<subscription_ptr>& made) {
    if (reader != me->backlog_reader) return;
    if (!made) return retry_backlog(me);
    me->backlog = *made;
    me->backlog->grant(me->setup.window());
  });
}

/// Between two writes: ends a backlog that is delivered or no longer this member's job, and begins the next.
void update_backlog(const sink_ptr& me) {
  if (me->failover.has_backlog() && !me->waiting.empty() && is_backlog_end(me->waiting.front())) {
    move_on(me, 1);
    end_backlog(me);
    record_progress(me);
  }
  if (me->failover.has_backlog()) return;
  if (!me->waiting.empty() && me->waiting.front().is_backlog) me->refusals = 0;
  std::erase_if(me->waiting, [](auto& one) { return one.is_backlog; });
  if (std::exchange(me->needs_backlog_check, false) && me->with.cluster->now().leads()) begin_backlog(me);
}

void follow_standing(const sink_ptr& me) {
  if (!me->stopping.empty()) return;
  auto standing = me->with.cluster->now();
  if (me->reader == 0 && standing.current) subscribe(me);
  if (!standing.leads() || me->failover.has_member_returned(me->with.db.read())) end_backlog(me);
  me->needs_backlog_check = true;
  record_progress(me);
  write_next(me);
}

// ---- the way out

void end_failing(const sink_ptr& me, schema::SinkStatus::Builder status) {
  if (status.getFailingSince() != 0) resolve_warning(me->with, sink_fails, "", url_of(me));
  status.setFailing(false);
  status.setFailingSince(0);
}

void bury_first(const sink_ptr& me, const error& why) {
  auto records = me->with.db.read();
  size_t buried = 0;
  records.scan(table::dead_letters, dead_letters_of(me->name), [&](auto, auto) { return ++buried < dead_letters_max; });
  if (buried == dead_letters_max)
    return rest(me, {why.code, why.message + " (the sink already has " + std::to_string(buried) + " dead letters)"});
  auto at = me->waiting.front().at;
  batch change{{}, {put_dead_letter(me->name, me->waiting.front(), why, me->refusals)}};
  raise_warning(me->with, sink_has_dead_letters, "", url_of(me), why.message);
  // In one commit: an event that is neither delivered nor a dead letter is never behind the cursor.
  auto before = me->done;
  if (!me->waiting.front().is_backlog) me->done = at;
  note(me, [&](schema::SinkStatus::Builder status) {
    status.setFailed(status.getFailed() + 1);
    end_failing(me, status);
    status.setLastError(why.message);
    status.setLastErrorAt(now_ns());
  });
  me->writing = true;
  commit(me, std::move(change), [me, before](const outcome<void>& kept) {
    me->writing = false;
    if (!kept) {
      me->done = before;
      return rest(me, kept.error());
    }
    me->failures = 0;
    move_on(me, 1);
    record_progress(me);
    me->stopping.empty() ? write_next(me) : end(me);
  });
}

void note_accepted(const sink_ptr& me, size_t count) {
  if (me->failures > 0 && count > 0) log().info("Sink {} delivers again", me->name);
  auto gaps = static_cast<uint64_t>(std::count_if(me->waiting.begin(), me->waiting.begin() + static_cast<long>(count),
                                                  [](auto& one) { return one.what == delivery::kind::gap; }));
  move_on(me, count);
  me->has_gathered = false;
  me->failures = 0;
  note(me, [&](schema::SinkStatus::Builder status) {
    status.setDelivered(status.getDelivered() + count);
    status.setGaps(status.getGaps() + gaps);
    end_failing(me, status);
    status.setWaitsUntil(0);
    status.setLastDeliveredAt(now_ns());
  });
  save_soon(me);
}

void after_write(const sink_ptr& me, const sink_progress& how) {
  me->writing = false;
  if (how.accepted > 0) note_accepted(me, how.accepted);
  if (!me->stopping.empty()) return end(me);
  bool has_sent_digest = me->setup.is_grouped && how.accepted > 0;
  if (has_sent_digest && how.failure) raise_warning(me->with, sink_bounces, "", url_of(me), how.failure->message);
  if (has_sent_digest && !how.failure) resolve_warning(me->with, sink_bounces, "", url_of(me));
  if (has_sent_digest || !how.failure) return write_next(me);
  me->doubtful = how.doubtful;
  if (how.doubtful && how.accepted == 0 && me->failures + 1 >= failures_max) me->alone = std::max(me->alone, me->sent);
  if (how.refused && ++me->refusals >= refusals_max) return bury_first(me, *how.failure);
  rest(me, *how.failure, how.pause, how.gone);
}

void write_next(const sink_ptr& me) {
  if (me->writing || !me->stopping.empty()) return;
  update_backlog(me);
  if (me->resting || me->waiting.empty()) return;
  me->resting = me->setup.is_grouped && !std::exchange(me->has_gathered, true);
  auto last = me->status.read([](auto status) { return status.getLastDeliveredAt(); });
  if (me->resting) return send_later(me->self, me->setup.gathering_time(last), sink_retry{});
  auto ready = static_cast<size_t>(std::ranges::find_if(me->waiting, is_backlog_end) - me->waiting.begin());
  bool compares = me->doubtful && me->failures >= failures_max && me->sent == 1 && ready > 1;
  // What was refused goes alone, so that a batch in front of it is not sent five times.
  auto count = compares ? 2 : me->refusals > 0 || me->alone > 0 ? 1 : std::min(me->setup.batch_max(), ready);
  me->sent = compares ? 1 : count;
  std::vector<delivery> batch{me->waiting.begin(), me->waiting.begin() + static_cast<long>(count)};
  me->writing = true;
  auto back = handle_of(me->self);
  bool taken = me->threads.submit([me, back, writer = me->writer, batch = std::move(batch), compares] {
    auto how = compares ? write_and_compare(*writer, batch) : write_all(*writer, batch);
    post(back, resume{[me, how] { after_write(me, how); }});
  });
  if (!taken) after_write(me, {0, error{fault::busy, "The server is overloaded"}});
}

answers<void> stop(const sink_ptr& me) {
  auto promise = promise_of(me->self);
  me->stopping.push_back(promise);
  if (me->stopping.size() > 1) return promise;
  me->reader = ++me->last_reader; // hears nothing more
  end_backlog(me);
  me->subscription = nullptr;
  me->writer->stop();
  if (me->status.read([](auto status) { return status.getStopped(); }))
    resolve_warning(me->with, warnings::sink_stopped, "", url_of(me));
  note(me, [](schema::SinkStatus::Builder status) { // who changes a sink wants it to go on
    status.setStopped(false);
    status.setWaitsUntil(0);
  });
  if (!me->writing) end(me);
  return promise;
}

void restore(const sink_ptr& me) {
  auto records = me->with.db.read();
  if (auto status = load<schema::SinkStatus>(records, table::sink_statuses, me->name)) me->status = *status;
  me->done = me->status.read([](schema::SinkStatus::Reader status) {
    return event_cursor{status.getEpoch(), text(status.getMember()), status.getSeq()};
  });
  if (me->done.epoch == 0) { // another member of the cluster has made it
    me->done = {me->with.db.epoch(), me->with.db.member(), me->failover.first_own_seq(me->with.db, records)};
    note(me, [](auto) {});
    save_soon(me);
  }
  me->read = me->done;
  auto [stopped, until] = me->status.read([](schema::SinkStatus::Reader status) {
    return std::pair{status.getStopped(), status.getWaitsUntil()};
  });
  auto left = std::chrono::nanoseconds{until - now_ns()};
  me->resting = stopped || left.count() > 0;
  if (me->resting && !stopped) send_later(me->self, left, sink_retry{});
  auto problems = me->setup.filter_problems();
  if (!problems.empty()) return raise_warning(me->with, sink_filter_is_dead, "", url_of(me), problems);
  resolve_warning(me->with, sink_filter_is_dead, "", url_of(me));
}

} // namespace

caf::behavior sink(caf::event_based_actor* self, services& with, blocking_pool& threads, const std::string& name,
                   std::shared_ptr<sink_writer> writer) {
  auto me = std::make_shared<sink_data>(sink_data{with, self, threads, name, std::move(writer)});
  restore(me);
  if (with.cluster->now().current || !is_clustered(with.db.read()))
    subscribe(me);
  else
    send_later(self, cluster_wait, resume{[me] {
                 if (me->reader == 0) subscribe(me);
               }});
  write_next(me); // which looks for a backlog
  self->attach_functor([writer = me->writer] { writer->stop(); });
  return handlers{
      [me](const sink_delivery& one) { receive(me, one); },
      [me](const sink_reader_ended& which) {
        if (which.reader == me->reader && me->stopping.empty()) subscribe(me);
        if (which.reader == me->backlog_reader) retry_backlog(me);
      },
      [me](standing_changed) { follow_standing(me); },
      [me](sink_subscribe) {
        if (me->stopping.empty()) subscribe(me);
      },
      [me](sink_retry) {
        me->resting = false;
        write_next(me);
      },
      [me](sink_saved_a_while_ago) {
        me->saving = false;
        if (me->unsaved && me->stopping.empty()) save_soon(me);
      },
      [me](get_sink_writer) -> answers<std::shared_ptr<sink_writer>> { return me->writer; },
      [me](stop_sink) { return stop(me); },
      [](const resume& back) { back.run(); },
  };
}

caf::behavior sink(caf::event_based_actor* self, services& with, blocking_pool& threads, const std::string& name) {
  if (auto writer = recorded_writer(with, name)) return sink(self, with, threads, name, std::move(writer));
  self->quit(); // the sink was deleted before its actor started
  return {};
}

} // namespace troupe
