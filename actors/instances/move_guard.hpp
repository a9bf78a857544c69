#pragma once

#include "actors/operations/saga.hpp"
#include "actors/records/instance_records.hpp"

#include <set>

namespace troupe {

// A move to another server is a copy, after which the client deletes the source. The guard refuses that deletion if the
// instance has changed since the copy began, because the change would be lost. It is stored, and so is each change
// before it is made. The instance's actor keeps it (actor/move_guard.hpp).

/// What a deletion destroys besides the files: the settings, each snapshot and each backup.
using instance_parts = std::set<std::string>;
instance_parts parts_of_instance(const snapshot& records, std::string_view project, std::string_view name);

namespace mail {
struct MoveBegan;
struct MoveEnded;
struct MoveGuard;
} // namespace mail
/// To the instance, from the migration that sends it. They are answered when the guard is stored, and the instance is
/// paused or resumed.
using move_began = envelope<mail::MoveBegan, void>;
using move_ended = envelope<mail::MoveEnded, void>;

using move_guard_record = message<mail::MoveGuard>;
/// Its key in table::meta.
std::string move_guard_key(const spec_record& instance);
/// False: a deletion now is too late to be a part of the move.
bool is_in_time(const move_guard_record& guard);

/// The removal of the guards whose time is over, and whose actors were not there to remove them.
batch expired_move_guards(const snapshot& records);

} // namespace troupe
