#pragma once

#include "backends/instance/instance_driver.hpp"
#include "backends/instance/job_answer.hpp"

namespace troupe {

// The driver's values as parts of a FileJob, and its answers as the driver's values.
void fill_write(schema::FileJob::Write::Builder to, const file_write& how);
outcome<file_info> read_info(job_reply& reply);

/// Truncates a file whose descriptor a job has passed to us, unless `how` appends. The job leaves this to us, so that
/// the old content stays if the descriptor does not arrive.
outcome<unique_fd> begin_upload(unique_fd file, const file_write& how);
/// `finish_write` of a file, or of the job's socket that its content went through.
outcome<void> finish_upload(const unique_fd& file);

} // namespace troupe
