#pragma once

#include "actors/cluster/cluster_job.hpp"
#include "actors/records/move_records.hpp"

namespace troupe {

// Advances the move of one instance through its phases (actors/records/move_records.hpp). Each phase can be repeated.

bool is_running_here(const snapshot& records, const std::string& key);
/// Asks an instance of this member to shut down, and kills it after boot.host_shutdown_timeout.
void stop_for_move(const job_ptr& job, const std::string& key, const job_then& then);
/// Starts the instance on whichever member has it, unless it runs. Waits for a member whose daemon restarts.
void start_after_move(const job_ptr& job, const std::string& key, const job_then& then);

/// The move of an instance of this member. A running instance that does not move `live` is stopped and started again.
move_record new_move(const snapshot& records, schema::InstanceSpec::Reader instance, member_id to, bool live);
/// Commits the record as a part of the job. fault::busy: the instance already has a move.
void record_move(const job_ptr& job, const move_record& move, std::function<void(const outcome<move_record>&)> then);
/// Runs the rest of a recorded move, and erases the record. An instance that was running runs afterwards, also if it
/// has not moved. If its member is offline by then, the record stays, for `resume_move` when that member is back.
void advance_move(const job_ptr& job, const move_record& move, const job_then& then);
/// The same for a move that a restart has interrupted. `transfers` false: an instance that has not moved yet stays.
void resume_move(const job_ptr& job, const move_record& move, bool transfers, const job_then& then);
/// `record_move`, then `advance_move`.
void run_move(const job_ptr& job, const move_record& move, const job_then& then);

} // namespace troupe
