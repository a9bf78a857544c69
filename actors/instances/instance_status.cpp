#include "actors/instances/instance_status.hpp"

#include "actors/instances/instance_waves.hpp"
#include "actors/messaging/commit.hpp"
#include "runtime/base/text.hpp"
#include "runtime/process.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

constexpr const char* migrated_reason = "migrated";

const header& internal_head(const std::string& project) {
  static thread_local header head;
  head = {};
  head.project = project;
  return head;
}

// The status as it is now and the transitions that led to it, in the order they happened.
void add_status(const instance_ptr& me, batch& to) {
  to.writes.push_back(put(table::statuses, me->id(), me->status));
  if (auto earlier = std::exchange(me->unstored, {}))
    to.events.insert(to.events.end(), earlier->begin(), earlier->end());
  for (auto& event : std::exchange(me->untold, {})) to.events.push_back(std::move(event));
}

void store_status_again(const instance_ptr& me);

void keep_unstored(const instance_ptr& me, const batch& failed) {
  if (!me->unstored) {
    me->unstored.emplace();
    send_later(me->self, failed_commit_pause, resume{[me] { store_status_again(me); }});
  }
  me->unstored->insert(me->unstored->end(), failed.events.begin(), failed.events.end());
}

// The condition keeps the status of a deleted or renamed instance from coming back.
void store_status_again(const instance_ptr& me) {
  batch change{{unchanged(me->with.db.read(), table::statuses, me->id())}};
  if (!me->unstored || !change.conditions.front().value) return me->unstored.reset();
  add_status(me, change);
  commit(me->self, me->with, change, [me, change](const outcome<void>& done) {
    if (!done) keep_unstored(me, change);
  });
}

// If this commit fails, as on a full disk, it is repeated with the status of that time. `then` follows the first try.
void store_status(const instance_ptr& me, const batch& change, std::function<void(const outcome<void>&)> then = {}) {
  commit(me->self, me->with, change, [me, change, then = std::move(then)](const outcome<void>& done) {
    if (then) then(done);
    if (done) return;
    log().error("Cannot store the state of instance {} yet: {}", me->id(), done.error().message);
    keep_unstored(me, change);
  });
}

// Transitions that no commit has taken along by the end of this message are committed by themselves; nobody waits.
void tell_soon(const instance_ptr& me) {
  send(me->self, me->self, resume{[me] {
         if (me->untold.empty()) return;
         me->status = changed(me->status, [&](schema::InstanceStatus::Builder status) { status.setState(me->now); });
         batch change;
         add_status(me, change);
         store_status(me, change);
       }});
}

} // namespace

void enter(const instance_ptr& me, instance_state to) {
  if (to == me->now) return;
  auto from = words_of(me->now).word, word = words_of(to).word;
  log().info("Instance {}: {} -> {}", me->id(), from, word);
  me->now = to;
  me->untold.push_back(lifecycle_event(internal_head(me->project), "instance", me->name, "instance-state-changed",
                                       me->url(), {{"from", std::string{from}}, {"to", std::string{word}}}));
  tell_soon(me);
  if (to == instance_state::STOPPED) me->node_watch.reset();
}

bool move(const instance_ptr& me, trigger on) {
  auto to = next(me->now, on);
  if (to) enter(me, *to);
  return to.has_value();
}

status_record status_now(const instance_ptr& me, const boot_result* alive) {
  return changed(me->status, [&](schema::InstanceStatus::Builder status) {
    bool runs_again = me->now != instance_state::STOPPING && me->now != instance_state::STOPPED;
    if (runs_again && view(status.getReason().asReader()) == migrated_reason) status.setReason("");
    status.setState(me->now);
    if (alive || me->now == instance_state::STOPPED) status.setReady(false);
    status.setBootId(boot_id());
    if (alive) {
      status.setGoneDown(false);
      status.disownStartError();
      status.setLeader(alive->leader);
      status.setMonitor(alive->monitor);
      status.setMonitorStart(alive->monitor_start);
      status.setLastUsedAt(now_ns());
      status.setBootedAt(now_ns());
    } else if (me->now == instance_state::STOPPED || me->now == instance_state::ERROR) {
      status.setLeader(0);
      status.setMonitor(0);
      status.setMonitorStart(0);
      status.setLastUsedAt(now_ns());
    }
  });
}

void set_gone_down(const instance_ptr& me, bool is_so) {
  me->status = changed(me->status, [is_so](schema::InstanceStatus::Builder status) { status.setGoneDown(is_so); });
}

bool has_gone_down(const status_record& status) {
  return status.read([](auto s) { return s.getGoneDown(); });
}

void record_migrated(const instance_ptr& me, std::function<void(const outcome<void>&)> then) {
  me->status = changed(status_now(me), [](schema::InstanceStatus::Builder s) { s.setReason(migrated_reason); });
  store_status(me, result_with(me, "").more, std::move(then));
}

bool has_migrated(const status_record& status) {
  return status.read([](auto s) { return view(s.getReason()) == migrated_reason; });
}

step_result result_with(const instance_ptr& me, std::string_view action) {
  step_result result;
  add_status(me, result.more);
  if (!action.empty())
    result.more.events.push_back(lifecycle_event(internal_head(me->project), "instance", me->name, action, me->url()));
  return result;
}

step_result result_with(const instance_ptr& me, const header& head, std::string_view action) {
  step_result result;
  add_status(me, result.more);
  result.more.events.push_back(lifecycle_event(head, "instance", me->name, action, me->url()));
  return result;
}

void record_unasked(const instance_ptr& me, std::string_view action, const config_map& context) {
  batch change;
  add_status(me, change);
  change.events.push_back(
      lifecycle_event(internal_head(me->project), "instance", me->name, action, me->url(), context));
  store_status(me, change);
}

void record_state(const instance_ptr& me, const std::string& reason) {
  me->status = changed(me->status, [&](schema::InstanceStatus::Builder status) {
    status.setState(me->now);
    status.setReason(reason);
  });
  batch change;
  add_status(me, change);
  store_status(me, change);
}

void enter_error(const instance_ptr& me, const error& why) {
  if (move(me, trigger::undo_failed)) record_state(me, why.message);
}

} // namespace troupe
