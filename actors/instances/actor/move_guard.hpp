#pragma once

#include "actors/instances/move_guard.hpp"
#include "actors/messaging/actor_fibers.hpp"
#include "messages/move_guard.capnp.h"

namespace troupe {

class instance;

enum class deleted_by : uint8_t {
  client,
  server, // the instance is ephemeral, and has stopped
};

/// Protects an instance that has been copied to another server as the first half of a move (../move_guard.hpp).
/// Without such a move, all functions return at once. Those that wait run on a fiber.
class move_guard {
public:
  move_guard(instance& owner, caf::event_based_actor* actor) : me_{owner}, timers_{actor} {}

  /// At the start of the actor.
  void load();
  /// Stores the guard, and pauses the guest if the move allows that.
  outcome<void> begin_transfer(mail::MoveBegan::Reader move);
  /// After a failure, a guest that was paused is resumed.
  void end_transfer(const std::string& operation, bool has_succeeded);

  // These store that the instance is about to change. After an error, the change must not be made.

  outcome<void> before_file_write();
  outcome<void> before_start() { return note_change("it was started"); }
  outcome<void> before_thaw() { return note_change("it was resumed"); }
  /// A paused guest is resumed for a clean stop.
  outcome<void> before_shutdown() { return is_paused() ? before_thaw() : outcome<void>{}; }

  void note_thaw();

  /// Waits briefly for the end of a refresh, and finds out whether a guest that kept running has written files.
  void prepare_deletion();
  /// Adds the guard's removal to the plan, or refuses the deletion. A client is refused only once, because it knows of
  /// the change after that.
  outcome<void> check_deletion(saga& plan, deleted_by who);

private:
  struct guard_state {
    std::string key;
    move_guard_record record;
    std::optional<move_guard_record> refresh = {}; // it replaces `record` if its transfer succeeds
    bool is_being_deleted = false;
  };
  using edit = std::function<void(mail::MoveGuard::Builder)>;

  bool is_active() const;
  bool is_paused() const;
  bool is_for_transfer(const std::string& operation) const;
  bool is_for_refresh(const std::string& operation) const;

  move_guard_record describe(mail::MoveBegan::Reader move) const;
  outcome<void> begin_move(const move_guard_record& record);
  void begin_refresh(const move_guard_record& record);
  void end_interrupted_transfer(const std::string& operation, int64_t ended_at);
  outcome<void> store(const edit& change);
  void store_or_log(const edit& change);
  outcome<void> note_change(const char* description);

  void start_timers();
  void resume_guest();
  void expire();

  instance& me_;
  std::optional<guard_state> guard_;
  actor_fibers timers_; // of the last transfer
};

} // namespace troupe
