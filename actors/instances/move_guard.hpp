#pragma once

#include "actors/operations/saga.hpp"
#include "actors/records/instance_records.hpp"

#include <set>

namespace troupe {

// A move to another server is a copy, after which the client deletes the source. The guard refuses that deletion if the
// instance has changed since the copy began, because the change would be lost. It is stored, and so is each change
// before it is made.

/// What a deletion destroys besides the files: the settings, each snapshot and each backup.
using instance_parts = std::set<std::string>;
instance_parts parts_of_instance(const snapshot& records, std::string_view project, std::string_view name);

namespace mail {
struct MoveBegan;
struct MoveEnded;
} // namespace mail
/// To the instance, from the migration that sends it. They are answered when the guard is stored, and the instance is
/// paused or resumed.
using move_began = envelope<mail::MoveBegan, void>;
using move_ended = envelope<mail::MoveEnded, void>;

struct move_guard; // an instance without a guard has none
struct instance_data;
using instance_ptr = std::shared_ptr<instance_data>;
using guard_then = std::function<void(const outcome<void>&)>;

void load_move_guard(const instance_ptr& me);
void begin_move_guard(const instance_ptr& me, const move_began& move, const guard_then& then);
void end_guarded_transfer(const instance_ptr& me, const move_ended& move, const std::function<void()>& then);

// Without a guard, these call `then` at once. An error means that the change must not be made.
void before_file_write(const instance_ptr& me, const guard_then& then);
void before_step(const instance_ptr& me, const step_act& step, const guard_then& then);

void after_thaw(const instance_ptr& me);
/// Waits briefly for the end of a refresh, and finds out whether a guest that kept running has written files.
void before_deletion(const instance_ptr& me, const std::function<void()>& then);
/// Adds the guard's removal to the plan, or refuses it. A client is refused only once: it knows of the change after
/// that. `is_automatic`: the instance is ephemeral, and has stopped.
outcome<void> guard_deletion(const instance_ptr& me, saga& plan, bool is_automatic);

/// The removal of the guards whose time is over, and whose actors were not there to remove them.
batch expired_move_guards(const snapshot& records);

} // namespace troupe
