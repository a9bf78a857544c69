#include "actors/usage/usage.hpp"

#include "actors/config/server_keys.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/usage/usage_sampler.hpp"
#include "messages/try.hpp"
#include "runtime/log.hpp"

#include <caf/event_based_actor.hpp>
#include <cmath>

namespace troupe {
namespace {

constexpr warning_kind usage_not_stored{"Usage history cannot be stored", schema::Warning::Severity::LOW};

struct usage_data {
  usage_data(caf::event_based_actor* actor, services& known)
      : self{actor}, with{known}, store{known.dir.path + "/usage"} {}

  caf::event_based_actor* self;
  services& with;
  usage_store store;
  usage_sampler sampler;
  batch unconfirmed;
  uint64_t alarm = 0; // an older one is out of date
  bool is_sampling = false, has_failed = false;
};
using usage_ptr = std::shared_ptr<usage_data>;

// A commit without an answer may have happened. The next sample finds that out, so nothing counts twice.
void store_totals(const usage_ptr& me) {
  auto records = me->with.db.read();
  auto is_untouched = [&](const auto& one) { return records.get(one.where, one.key) == one.value; };
  if (!std::ranges::all_of(me->unconfirmed.conditions, is_untouched)) me->unconfirmed = {};
  if (me->unconfirmed.writes.empty())
    me->unconfirmed = add_usage_totals(records, std::exchange(me->sampler.unstored, {}));
  me->is_sampling = !me->unconfirmed.writes.empty();
  if (!me->is_sampling) return;
  commit(me->self, me->with, me->unconfirmed, [me](const outcome<void>& done) {
    me->is_sampling = false;
    if (done) me->unconfirmed = {};
    if (!done) log().warn("The usage totals of projects are stored later: {}", done.error().message);
  });
}

void take_usage_sample(const usage_ptr& me) {
  if (std::exchange(me->is_sampling, true)) return;
  on_blocking_thread(
      me->self, me->with, [me] { return me->sampler.sample(me->with, me->store); },
      [me](const outcome<void>& done) {
        store_totals(me);
        if (std::exchange(me->has_failed, !done) == !done) return;
        done ? resolve_warning(me->with, usage_not_stored, "", "/1.0")
             : raise_warning(me->with, usage_not_stored, "", "/1.0", done.error().message);
      });
}

// Samples are taken at multiples of the interval, so that each lies in one step. The first only reads the counters.
void schedule_usage_sample(const usage_ptr& me) {
  auto alarm = ++me->alarm;
  auto interval = server_number(me->with.db.read(), "metrics.history.interval") * second_ns;
  if (interval == 0) return;
  auto wait = interval - now_ns() % interval;
  send_later(me->self, std::chrono::nanoseconds{wait < interval / 10 ? wait + interval : wait}, resume{[me, alarm] {
               if (alarm != me->alarm) return;
               take_usage_sample(me);
               schedule_usage_sample(me);
             }});
}

outcome<std::string> series_of(const snapshot& records, const read_usage& request) {
  if (!request.instance.empty()) {
    auto spec = load<schema::InstanceSpec>(records, table::instances, request.instance);
    if (!spec) return fail(fault::not_found, "Instance not found");
    return spec->read(instance_series);
  }
  if (request.pool.empty()) return host_series;
  if (!records.get(table::pools, request.pool)) return fail(fault::not_found, "Storage pool not found");
  return pool_series(request.pool);
}

void fill_usage_point(schema::UsageHistory::Point::Builder into, const usage_point& from, bool is_pool) {
  auto mean = [&](usage_field field) { return std::llround(from.means[field]); };
  into.setTime(from.time);
  if (is_pool) return into.setSpace(mean(usage_memory));
  into.setCpu(mean(usage_cpu));
  into.setMemory(mean(usage_memory));
  into.setNetworkReceived(mean(usage_received));
  into.setNetworkSent(mean(usage_sent));
  into.setDiskRead(mean(usage_read));
  into.setDiskWritten(mean(usage_written));
}

outcome<message<schema::UsageHistory>> usage_history(usage_data& me, const read_usage& request) {
  const auto* range =
      std::ranges::find(usage_ranges, request.range.empty() ? "hour" : request.range, &usage_range::name);
  if (range == std::end(usage_ranges)) return fail(fault::invalid, "\"range\" must be hour, day, week or year");
  auto series = TRY(series_of(me.with.db.read(), request));
  auto now = now_seconds();
  auto points = TRY(me.store.read(series, *range, now));
  return message<schema::UsageHistory>::make([&](schema::UsageHistory::Builder out) {
    out.setRange(std::string{range->name});
    out.setStep(range->step);
    out.setFrom((now / range->step + 1 - range->points) * range->step);
    out.setTo(now);
    auto list = out.initPoints(count(points));
    for (unsigned i = 0; i < list.size(); ++i) fill_usage_point(list[i], points[i], series.starts_with("pool "));
  });
}

} // namespace

caf::behavior usage_actor(caf::event_based_actor* self, services& with) {
  auto me = std::make_shared<usage_data>(self, with);
  schedule_usage_sample(me);
  return handlers{
      [me](const read_usage& request) {
        reply_promise<read_usage::reply_type> promise = promise_of(me->self);
        on_blocking_thread(
            me->self, me->with, [me, request] { return usage_history(*me, request); },
            [promise](const outcome<read_usage::reply_type>& found) { answer(promise, found); });
        return promise;
      },
      [me](const records_changed&) { schedule_usage_sample(me); },
      [](const resume& back) { back.run(); },
  };
}

} // namespace troupe
