#pragma once

#include "actors/operations/operations.hpp"

namespace troupe {

/// The operations of these kinds are jobs (job.hpp). Kinds are stored, so they are never renamed or reused.
struct job_kind {
  std::string_view kind; // ".*" at its end stands for any action
  role runner;
  schema::CancelEffect cancel_effect = schema::CancelEffect::NOW;
};
std::span<const job_kind> job_kinds();
/// nullptr: it is no job.
const job_kind* find_job_kind(std::string_view kind);
const job_kind* find_job_kind(const operation_record& record);

/// From a job to its operation: its steps as they are now.
using job_steps = command<mail::JobSteps>;
/// From the OPERATIONS actor to the actors that run jobs, after each of its starts.
struct operations_started {};

} // namespace troupe
