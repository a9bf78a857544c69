#pragma once

#include "actors/messaging/command.hpp"
#include "actors/records/instance_records.hpp"

#include <chrono>
#include <set>

namespace troupe {

// A move to another server is a copy, after which the client deletes the source. The guard refuses that deletion if the
// instance has changed since the copy began, because the change would be lost.

/// What a deletion destroys besides the files: the settings, each snapshot and each backup.
using instance_parts = std::set<std::string>;
instance_parts parts_of_instance(const snapshot& records, std::string_view project, std::string_view name);

/// To the instance, from the migration that sends it. No answer.
struct move_began : command<mail::MoveBegan> {
  explicit move_began(const instance_parts& sent)
      : command{[&](auto m) { fill(m.initSent(count(sent)), std::vector(sent.begin(), sent.end())); }} {}
  instance_parts sent() const {
    auto parts = to_vector((*this)->getSent());
    return {parts.begin(), parts.end()};
  }
};
struct move_ended : command<mail::MoveEnded> {
  move_ended(bool succeeded, bool paused)
      : command{[&](auto m) {
          m.setSucceeded(succeeded);
          m.setPaused(paused);
        }} {}
};

class move_guard {
public:
  using clock = std::chrono::steady_clock;
  /// A deletion that comes later than this after the copy is not part of the move.
  static constexpr std::chrono::minutes duration{10};
  /// A running instance is paused for its move. It resumes if the client has not deleted it this long after the copy.
  static constexpr std::chrono::seconds pause_after_copy{60};

  /// `life`: the number of the instance's current or last boot.
  void begin(instance_parts sent, uint64_t life);
  void end(bool succeeded, clock::time_point now = clock::now());
  bool is_active(clock::time_point now = clock::now()) const { return now < until_; }

  /// Before a file is written. False: the deletion is under way, and the write must be refused.
  bool allow_write(bool operation_runs);
  /// The guest runs again, and can write.
  void note_resumed() { resumed_ = true; }
  bool was_resumed() const { return resumed_; }
  /// Before the instance is deleted. It refuses only once: the user knows of the change after that.
  outcome<void> allow_delete(const instance_parts& parts, uint64_t life);

private:
  instance_parts sent_;
  uint64_t life_ = 0;
  bool written_ = false, resumed_ = false, deleting_ = false;
  clock::time_point until_ = clock::time_point::min();
};

} // namespace troupe
