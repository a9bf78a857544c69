#pragma once

#include "actors/instances/instance_status.hpp"
#include "actors/operations/saga.hpp"

#include <set>

namespace troupe {

class instance;

/// The status of an instance in memory, and the events that led to it. Both reach the database in one commit: either
/// in that of an operation, to which a step hands a copy, or in one of their own.
class status_store {
public:
  explicit status_store(instance& owner) : me_{owner} {}

  const status_record& record() const { return record_; }
  message_view<schema::InstanceStatus> view() const { return record_.view(); }
  /// The container's init process or QEMU, as the host sees it. 0: there is none.
  pid_t init_pid() const { return view()->getLeader(); }

  // These change only the memory.

  void load(const status_record& stored) { record_ = stored; }
  void edit(const std::function<void(schema::InstanceStatus::Builder)>& change);
  /// Whether a stopped instance is to be started again without a client's request (`has_gone_down`).
  void set_gone_down(bool is_set);
  void add_event(message<schema::Event> event) { events_.push_back(std::move(event)); }

  /// Hands the status and its events to the commit of that operation.
  step_result hand_to(const std::string& operation);
  /// Commits them in the background. A commit that fails, as on a full disk, is repeated with the status of that time.
  void commit();
  /// The same for a fiber, which gets the result of the first attempt.
  outcome<void> commit_and_wait();
  /// Commits the events that no step has taken when the actor has handled its current message.
  void commit_events_soon();
  /// Commits when the operations that hold a copy have ended, so that the events stay in their order.
  void commit_after_operations();

  /// For a fiber: waits until the operations that were handed the status have ended, or for that time.
  void await_pending_commits(std::chrono::nanoseconds patience, const std::string& except = {});

private:
  batch take_changes();
  outcome<void> store(const batch& change);
  void repeat_failed_commit();
  /// One of the unfinished operations that hold a copy. Empty: there is none.
  std::string find_holder(const std::string& except = {});
  void await_holders(const std::string& except = {});
  void commit_if_outdated();

  instance& me_;
  status_record record_;
  std::vector<message<schema::Event>> events_;
  std::optional<std::vector<message<schema::Event>>> failed_events_; // set while a failed commit is to be repeated
  std::set<std::string> holders_;                                    // operations that may still commit an older copy
  bool has_deferred_commit_ = false;
};

} // namespace troupe
