#include "actors/cluster/load_monitor.hpp"

#include "actors/config/server_keys.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/fiber_requests.hpp"
#include "actors/messaging/warnings.hpp"
#include "messages/try.hpp"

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

/// Empty if the cluster already has about that load.
batch load_report(const snapshot& records, const load_record& current) {
  const auto key = load_report_key(own_location(records));
  const auto reported = load<schema::MemberLoad>(records, table::reports, key);
  const bool is_known = reported && !differs_notably(reported->read(load_in), current.read(load_in));
  if (is_known || !is_clustered(records)) return {};
  return {{unchanged(records, table::meta, own_member_key)}, {put(table::reports, key, current)}};
}

} // namespace

void load_monitor::watch() {
  if (may_report(with_) && !sampling_.is_running()) sampling_.request();
}

void load_monitor::sample_periodically() {
  while (may_report(with_)) {
    on_sample_();
    reports_.request();
    // All members sample at the same times, so that their reports are comparable.
    pause_for(std::chrono::nanoseconds{sample_period_ns - now_ns() % sample_period_ns});
  }
  if (!is_clustered(with_.db.read())) check_overcommitment({});
}

// A report that fails is repeated after the next sample.
void load_monitor::report() {
  const auto current =
      run_blocking(with_.blocking, [&with = with_]() -> outcome<load_record> { return measure_host(with); });
  if (!current) return;
  check_overcommitment(current->read(load_in));
  const auto change = load_report(with_.db.read(), *current);
  if (!change.writes.empty()) static_cast<void>(await_commit(self_, with_, change));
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

outcome<load_record> load_monitor::measure() {
  const auto sample = [&with = with_]() -> outcome<usage_sample> { return sample_usage(with); };
  for (;; pause_for(usage_window_min)) {
    const auto now = TRY(run_blocking(with_.blocking, sample));
    add_sample(now);
    if (now.time - older_->time >= usage_window_min) return load_between(*older_, now);
  }
}

} // namespace troupe
