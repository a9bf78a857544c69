#include "actors/instances/actor/status_store.hpp"

#include "actors/instances/actor/instance_actor.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/location.hpp"

namespace troupe {

void status_store::edit(const std::function<void(schema::InstanceStatus::Builder)>& change) {
  record_ = changed(record_, change);
}

void status_store::set_gone_down(bool is_set) {
  edit([is_set](schema::InstanceStatus::Builder status) { status.setGoneDown(is_set); });
}

batch status_store::take_changes() {
  check_invariant(view()->getState() == me_.state.now(), "the status has the instance's state");
  batch change;
  change.writes.push_back(put(table::statuses, me_.id(), record_));
  change.events = std::exchange(failed_events_, std::nullopt).value_or(decltype(events_){});
  std::ranges::move(std::exchange(events_, {}), std::back_inserter(change.events));
  return change;
}

step_result status_store::hand_to(const std::string& operation) {
  const bool may_be_overwritten = !find_holder(operation).empty();
  step_result result{.more = take_changes()};
  holders_.insert(operation);
  if (may_be_overwritten) commit_after_operations();
  return result;
}

void status_store::commit() {
  me_.fibers.run([this] { static_cast<void>(commit_and_wait()); });
}

outcome<void> status_store::commit_and_wait() {
  const auto change = take_changes();
  if (!find_holder().empty()) commit_after_operations(); // their older copy may overwrite this one
  auto stored = store(change);
  if (!stored) log().error("Cannot store the state of instance {} yet: {}", me_.id(), stored.error().message);
  return stored;
}

outcome<void> status_store::store(const batch& change) {
  auto stored = me_.commit(change);
  if (stored) return stored;
  if (!failed_events_) {
    failed_events_.emplace();
    me_.fibers.start_after(failed_commit_pause, [this] { repeat_failed_commit(); });
  }
  std::ranges::copy(change.events, std::back_inserter(*failed_events_));
  return stored;
}

// The condition keeps the status of a deleted or renamed instance from coming back.
void status_store::repeat_failed_commit() {
  const auto stored = unchanged(me_.services.db.read(), table::statuses, me_.id());
  if (!failed_events_ || !stored.value) return failed_events_.reset();
  auto change = take_changes();
  change.conditions.push_back(stored);
  static_cast<void>(store(change));
}

void status_store::commit_events_soon() {
  me_.fibers.start_after({}, [this] {
    if (!events_.empty()) static_cast<void>(commit_and_wait());
  });
}

std::string status_store::find_holder(const std::string& except) {
  std::erase_if(holders_, [this](const std::string& operation) {
    const auto stored = troupe::load<schema::Operation>(me_.services.db.read(), table::operations, operation);
    return !stored || is_over(state_of(*stored));
  });
  const auto found = std::ranges::find_if(holders_, [&](const std::string& holder) { return holder != except; });
  return found == holders_.end() ? "" : *found;
}

void status_store::await_holders(const std::string& except) {
  for (auto holder = find_holder(except); !holder.empty(); holder = find_holder(except)) {
    static_cast<void>(me_.await_end(holder));
    holders_.erase(holder);
  }
}

void status_store::await_pending_commits(std::chrono::nanoseconds patience, const std::string& except) {
  if (find_holder(except).empty()) return;
  finishes_within(me_.actor, patience, [&] { await_holders(except); });
}

void status_store::commit_after_operations() {
  if (std::exchange(has_deferred_commit_, true)) return;
  me_.fibers.run([this] {
    await_holders();
    has_deferred_commit_ = false;
    commit_if_outdated();
  });
}

void status_store::commit_if_outdated() {
  if (!own_instance(me_.services.db.read(), me_.id())) return;
  const auto stored = unchanged(me_.services.db.read(), table::statuses, me_.id());
  if (!stored.value || (events_.empty() && *stored.value == record_.bytes())) return;
  auto change = take_changes();
  if (me_.state.is_down()) change.conditions.push_back(stored); // its deletion may be on the way to the disk
  static_cast<void>(store(change));
}

} // namespace troupe
