#include "actors/cluster/load_monitor.hpp"

#include "actors/config/server_keys.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/messaging/warnings.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

constexpr warning_kind overcommitted_warning{"Cluster member's memory is overcommitted",
                                             schema::Warning::Severity::LOW};
constexpr int64_t sample_period_ns = 15 * second_ns;
constexpr std::chrono::seconds usage_window_min{1}, usage_window_usual{60}, usage_window_max{3600};

bool may_report(const services& with) {
  auto now = with.cluster->now();
  return now.current && now.leader != 0;
}

} // namespace

void load_monitor::watch() {
  if (may_report(with_) && !std::exchange(is_watching_, true)) tick();
}

void load_monitor::tick() {
  if (!may_report(with_)) {
    is_watching_ = false;
    if (!is_clustered(with_.db.read())) check_overcommitment({});
    return;
  }
  // All members sample at the same times, so that their reports are comparable.
  send_later(self_, std::chrono::nanoseconds{sample_period_ns - now_ns() % sample_period_ns},
             resume{[me = shared_from_this()] { me->tick(); }});
  on_sample_();
  if (std::exchange(is_reporting_, true)) return;
  on_blocking_thread(
      self_, with_, [&with = with_]() -> outcome<load_record> { return measure_host(with); },
      [me = shared_from_this()](const outcome<load_record>& load) {
        me->is_reporting_ = false;
        if (load) me->report(*load);
      });
}

// A report that fails is repeated after the next sample.
void load_monitor::report(const load_record& load) {
  batch change;
  auto now = load.read(load_in);
  {
    auto records = with_.db.read();
    auto key = load_report_key(own_location(records));
    auto reported = troupe::load<schema::MemberLoad>(records, table::reports, key);
    if (is_clustered(records) && (!reported || differs_notably(reported->read(load_in), now)))
      change = {{unchanged(records, table::meta, own_member_key)}, {put(table::reports, key, load)}};
  }
  if (!change.writes.empty()) commit(self_, with_, change, [](const outcome<void>&) {});
  check_overcommitment(now);
}

void load_monitor::check_overcommitment(const host_load& load) {
  auto records = with_.db.read();
  auto reserved = reserved_on(records, own_location(records)).memory_on(load.memory.total);
  bool is_over = load.is_known() && reserved > load.memory.total && placement_policy_of(records).memory_ratio == 0;
  auto open = open_warnings(records, overcommitted_warning);
  if (is_over && open.empty())
    raise_warning(with_, overcommitted_warning, "", member_url(own_name(records, {})),
                  "The memory limits of its instances add up to " + std::to_string(reserved >> 20) +
                      " MiB, and it has " + std::to_string(load.memory.total >> 20) +
                      " MiB. Set cluster.overcommit.memory to the ratio that you accept");
  if (!is_over)
    for (auto& url : open) resolve_warning(with_, overcommitted_warning, "", url);
}

void load_monitor::add_sample(const usage_sample& now) {
  std::chrono::seconds interval{60 * server_number(with_.db.read(), "cluster.rebalance.interval")};
  if (!newer_ || now.time - newer_->time > std::max(usage_window_max, 2 * interval))
    older_ = newer_ = now;
  else if (now.time - newer_->time >= usage_window_usual)
    older_ = std::exchange(newer_, now);
}

void load_monitor::measure(const std::function<void(const outcome<load_record>&)>& then) {
  on_blocking_thread(
      self_, with_, [&with = with_]() -> outcome<usage_sample> { return sample_usage(with); },
      [me = shared_from_this(), then](const outcome<usage_sample>& now) {
        if (!now) return then(tl::unexpected{now.error()});
        me->add_sample(*now);
        if (now->time - me->older_->time >= usage_window_min) return then(load_between(*me->older_, *now));
        send_later(me->self_, usage_window_min, resume{[me, then] { me->measure(then); }});
      });
}

} // namespace troupe
