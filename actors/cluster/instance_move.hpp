#pragma once

#include "actors/cluster/member_work.hpp"
#include "actors/records/move_records.hpp"

namespace troupe {

// Advances the move of one instance through its phases (actors/records/move_records.hpp). Each phase can be repeated.

bool is_running_here(const snapshot& records, const std::string& key);
/// Asks an instance of this member to shut down, and kills it after boot.host_shutdown_timeout.
outcome<void> stop_for_move(job_context& job, const std::string& key);
/// Starts the instance on whichever member has it, unless it runs. Waits for a member whose daemon restarts.
outcome<void> start_after_move(job_context& job, const std::string& key);

/// The move of an instance of this member. A running instance that does not move `live` is stopped and started again.
move_record new_move(const snapshot& records, schema::InstanceSpec::Reader instance, member_id to, bool live);
/// Commits the record as a part of the job. fault::busy: the instance already has a move.
outcome<move_record> record_move(job_context& job, const move_record& move);
/// Runs the rest of a recorded move, and erases the record. An instance that was running runs afterwards, also if it
/// has not moved. If its member is offline by then, the record stays, for `resume_move` when that member is back.
outcome<void> advance_move(job_context& job, const move_record& move);
/// The same for a move that a restart has interrupted. `transfers` false: an instance that has not moved yet stays.
outcome<void> resume_move(job_context& job, const move_record& move, bool transfers);
/// `record_move`, then `advance_move`.
outcome<void> run_move(job_context& job, const move_record& move);

} // namespace troupe
