#include "actors/messaging/commit.hpp"
#include "actors/messaging/readiness.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/storage/pool_data.hpp"
#include "actors/storage/pool_site.hpp"

#include <algorithm>
#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

using pool_severity = schema::Warning::Severity;
// The kernel reports neither the use of a thin pool nor the state of a zpool without being asked.
constexpr std::chrono::seconds watch_interval{2}, first_pool_retry{1}, last_pool_retry{15};
constexpr std::chrono::seconds checkpoint_delay{1};
constexpr warning_kind stuck_trash{"Deleted storage volume is not freed", pool_severity::LOW};

struct trouble_row {
  pool_trouble trouble;
  warning_kind warning;
  std::string_view begins = {}, ends = {}; // lifecycle events
};
constexpr trouble_row trouble_rows[] = {
    {pool_trouble::unavailable, warnings::pool_unavailable, "storage-pool-unavailable", "storage-pool-available"},
    {pool_trouble::read_only,
     {"Storage pool is read-only", pool_severity::HIGH},
     "storage-pool-read-only",
     "storage-pool-available"},
    {pool_trouble::degraded, {"Storage pool is degraded", pool_severity::HIGH}},
    {pool_trouble::data_low, {"Thin pool is running out of data space", pool_severity::MODERATE}},
    {pool_trouble::metadata_low, {"Thin pool is running out of metadata space", pool_severity::HIGH}},
    {pool_trouble::full, {"Thin pool is full", pool_severity::HIGH}, "storage-pool-full"},
};

std::string url_of_pool(const std::string& name) { return "/1.0/storage-pools/" + name; }

void report_health(pool_data& me, const pool_health& now) {
  batch change;
  auto emit = [&](std::string_view action, const config_map& context) {
    if (!action.empty())
      change.events.push_back(
          lifecycle_event(header{}, "storage-pool", me.name, action, url_of_pool(me.name), context));
  };
  for (auto& [trouble, warning, begins, ends] : trouble_rows) {
    auto was = me.troubles.find(trouble);
    auto is = now.troubles.find(trouble);
    bool had = was != me.troubles.end(), has = is != now.troubles.end();
    if (has && (!had || was->second != is->second))
      raise_warning(me.with, warning, "", url_of_pool(me.name), is->second);
    if (!has && (had || !me.was_checked)) resolve_warning(me.with, warning, "", url_of_pool(me.name));
    if (has != had) emit(has ? begins : ends, has ? config_map{{"reason", is->second}} : config_map{});
  }
  for (const auto& repair : now.repairs) emit("storage-pool-repaired", {{"change", repair}});
  if (!now.grew.empty()) emit("storage-pool-grown", {{"change", now.grew}});
  if (!change.events.empty()) propose_quietly(me.self, me.with, change);
  me.troubles = now.troubles;
  me.with.pools->set_available(me.name, !now.troubles.contains(pool_trouble::unavailable));
  me.with.ready->note_change();
}

bool needs_opening(const std::map<pool_trouble, std::string>& troubles) {
  return troubles.contains(pool_trouble::unavailable) || troubles.contains(pool_trouble::read_only);
}

void check_later(pool_data& me) {
  bool is_down = needs_opening(me.troubles);
  me.retry_after =
      is_down ? std::clamp(me.retry_after * 2, first_pool_retry, last_pool_retry) : std::chrono::seconds{0};
  if (!is_down && !me.driver->traits().mounts) return; // a request that fails starts the next check
  me.fibers.start_after(is_down ? me.retry_after : watch_interval, [&me, number = me.checks] {
    if (me.checks == number) start_pool_check(me, needs_opening(me.troubles));
  });
}

struct pool_check {
  outcome<void> opened;
  pool_health health;
};

pool_check inspect_pool(const store& db, const std::string& name, storage_driver& driver, bool opens, bool sweeps) {
  pool_check checked{opens ? driver.open() : outcome<void>{}, {}};
  if (const auto swept = checked.opened && sweeps ? sweep_images(db, name, driver) : outcome<void>{}; !swept)
    log().warn("Pool {}: left-over image volumes could not be found: {}", name, swept.error().message);
  checked.health = driver.check();
  if (!checked.opened && !checked.health.troubles.contains(pool_trouble::read_only))
    checked.health.troubles[pool_trouble::unavailable] = checked.opened.error().message;
  return checked;
}

void empty_trash_once(pool_data& me) {
  const auto emptied = on_pool_thread(me, [driver = me.driver] { return driver->empty_trash(); });
  if (emptied && std::exchange(me.has_stuck_trash, false))
    resolve_warning(me.with, stuck_trash, "", url_of_pool(me.name));
  const bool is_stuck = !emptied && emptied.error().code != fault::wrong_state; // otherwise the pool is unavailable
  if (!is_stuck || std::exchange(me.has_stuck_trash, true)) return;
  log().warn("Pool {}: its trash could not be emptied: {}", me.name, emptied.error().message);
  raise_warning(me.with, stuck_trash, "", url_of_pool(me.name), emptied.error().message);
}

} // namespace

void empty_trash(pool_data& me) {
  me.empty_again = true;
  if (std::exchange(me.emptying, true)) return;
  me.fibers.run([&me] {
    while (std::exchange(me.empty_again, false)) empty_trash_once(me);
    me.emptying = false;
  });
}

void checkpoint_later(pool_data& me) {
  if (std::exchange(me.is_checkpoint_due, true)) return;
  me.fibers.start_after(checkpoint_delay, [&me] {
    me.is_checkpoint_due = false;
    if (const auto done = on_pool_thread(me, [driver = me.driver] { return driver->checkpoint(); }); !done)
      log().warn("Pool {}: the checkpoint failed: {}", me.name, done.error().message);
  });
}

void start_pool_check(pool_data& me, bool opens) {
  if (!opens && needs_opening(me.troubles)) return; // it would postpone the next attempt to open the pool
  if (!me.checking.is_locked()) me.fibers.run([&me, opens] { static_cast<void>(check_pool(me, opens)); });
}

outcome<void> check_pool(pool_data& me, bool opens) {
  const auto locked = me.checking.lock();
  ++me.checks;
  // Images are swept only before the actor serves its first request: later, one may be in the middle of its unpacking.
  const bool sweeps = !me.was_checked && !is_released(me.with, me.name);
  const auto checked =
      on_pool_thread(me, [=, &db = me.with.db, name = me.name, driver = me.driver]() -> outcome<pool_check> {
        return inspect_pool(db, name, *driver, opens, sweeps);
      });

  const bool was_down = !me.was_checked || needs_opening(me.troubles);
  if (!me.was_checked) resolve_warning(me.with, stuck_trash, "", url_of_pool(me.name));
  if (checked) report_health(me, checked->health);
  me.was_checked = true;
  if (checked && !needs_opening(me.troubles) && (was_down || checked->health.needs_tidying)) empty_trash(me);
  check_later(me);
  return checked.and_then([](const pool_check& result) { return result.opened; });
}

std::optional<error> unavailability(const pool_data& me) {
  auto at = me.troubles.find(pool_trouble::unavailable);
  if (at == me.troubles.end()) return std::nullopt;
  auto prefix = "The storage pool " + me.name + " is unavailable: ";
  return error{fault::unavailable, at->second.starts_with(prefix) ? at->second : prefix + at->second};
}

void resolve_pool_warnings(const services& with, const std::string& pool) {
  for (auto& row : trouble_rows) resolve_warning(with, row.warning, "", url_of_pool(pool));
  resolve_warning(with, stuck_trash, "", url_of_pool(pool));
}

} // namespace troupe
