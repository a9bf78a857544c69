#include "actors/usage/usage.hpp"

#include "actors/config/server_keys.hpp"
#include "actors/messaging/actor_state.hpp"
#include "actors/messaging/fiber_requests.hpp"
#include "actors/messaging/serial_task.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/usage/usage_sampler.hpp"
#include "messages/try.hpp"
#include "runtime/log.hpp"

#include <caf/event_based_actor.hpp>
#include <cmath>

namespace troupe {
namespace {

constexpr warning_kind usage_not_stored{"Usage history cannot be stored", schema::Warning::Severity::LOW};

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

outcome<message<schema::UsageHistory>> usage_history(const services& with, usage_store& store,
                                                     const read_usage& request) {
  const auto* range =
      std::ranges::find(usage_ranges, request.range.empty() ? "hour" : request.range, &usage_range::name);
  if (range == std::end(usage_ranges)) return fail(fault::invalid, "\"range\" must be hour, day, week or year");
  auto series = TRY(series_of(with.db.read(), request));
  auto now = now_seconds();
  auto points = TRY(store.read(series, *range, now));
  return message<schema::UsageHistory>::make([&](schema::UsageHistory::Builder out) {
    out.setRange(std::string{range->name});
    out.setStep(range->step);
    out.setFrom((now / range->step + 1 - range->points) * range->step);
    out.setTo(now);
    auto list = out.initPoints(count(points));
    for (unsigned i = 0; i < list.size(); ++i) fill_usage_point(list[i], points[i], series.starts_with("pool "));
  });
}

class usage_recorder {
public:
  usage_recorder(caf::event_based_actor* self, services& with)
      : with_{with}, samples_{self, [this] { take_sample(); }}, timer_{self}, fibers_{self} {
    schedule_sample();
  }

  handlers messages() {
    return handlers{
        [this](const read_usage& request) {
          return fibers_.reply_with([&with = with_, store = store_, request] {
            return run_blocking(with.blocking, [&] { return usage_history(with, *store, request); });
          });
        },
        [this](const records_changed&) {
          timer_.abandon();
          schedule_sample();
        },
        [](const resume& continuation) { continuation.run(); },
    };
  }

private:
  // Samples are taken at multiples of the interval, so that each lies in one step. The first only reads the counters.
  void schedule_sample() {
    const auto interval = server_number(with_.db.read(), "metrics.history.interval") * second_ns;
    if (interval == 0) return;
    const auto wait = interval - now_ns() % interval;
    timer_.start_after(std::chrono::nanoseconds{wait < interval / 10 ? wait + interval : wait}, [this] {
      if (!samples_.is_running()) samples_.request();
      schedule_sample();
    });
  }

  void take_sample() {
    const auto sampled = run_blocking(
        with_.blocking, [&with = with_, sampler = sampler_, store = store_] { return sampler->sample(with, *store); });
    if (sampled && has_failed_) resolve_warning(with_, usage_not_stored, "", "/1.0");
    if (!sampled && !has_failed_) raise_warning(with_, usage_not_stored, "", "/1.0", sampled.error().message);
    has_failed_ = !sampled;
    store_totals();
  }

  // A commit without an answer may have happened. The next sample finds that out, so nothing counts twice.
  void store_totals() {
    const auto is_untouched = [this](const condition& was) {
      return with_.db.read().get(was.where, was.key) == was.value;
    };
    if (unconfirmed_.writes.empty() || !std::ranges::all_of(unconfirmed_.conditions, is_untouched))
      unconfirmed_ = add_usage_totals(with_.db.read(), std::exchange(sampler_->unstored, {}));
    if (unconfirmed_.writes.empty()) return;
    if (const auto stored = await_commit(fibers_.self, with_, unconfirmed_); !stored)
      return log().warn("The usage totals of projects are stored later: {}", stored.error().message);
    unconfirmed_ = {};
  }

  services& with_;
  const std::shared_ptr<usage_store> store_ = std::make_shared<usage_store>(with_.dir.path + "/usage");
  const std::shared_ptr<usage_sampler> sampler_ = std::make_shared<usage_sampler>();
  batch unconfirmed_;
  bool has_failed_ = false;
  serial_task samples_;
  actor_fibers timer_, fibers_;
};

} // namespace

caf::behavior usage_actor(caf::event_based_actor* self, services& with) {
  return make_actor_state<usage_recorder>(self, with).messages();
}

} // namespace troupe
