#pragma once

#include "actors/records/instance_records.hpp"
#include "actors/records/members.hpp"

namespace troupe {

// A move between members is a replicated record from before the instance is stopped until it runs again. So an instance
// has at most one move, and a restarted daemon or the leader can complete it.

using move_record = message<schema::InstanceMove>;
using move_phase = schema::InstanceMove::Phase;

/// Keys of table::counters. Members of older releases would refuse the log of a new table.
inline constexpr std::string_view move_prefix = "move/";
/// `instance`: PROJECT/NAME.
std::string move_key(std::string_view instance);
std::string move_key(const move_record& move);

std::optional<move_record> find_move(const snapshot& records, std::string_view instance);
std::vector<move_record> all_moves(const snapshot& records);

/// The instance with that id, under any name. `key` is where it is looked for first. nullopt: it was deleted.
std::optional<spec_record> instance_with_id(const snapshot& records, uint64_t id, std::string_view key);

} // namespace troupe
