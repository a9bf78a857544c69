#pragma once

#include "messages/unique_fd.hpp"

#include <mutex>
#include <string>
#include <thread>
#include <vector>

namespace troupe {

/// Learns from the kernel's tracepoint block_rq_complete which blocks of a disk are written. The disk's own counter of
/// written sectors shows whether the trace is complete. It is not on a kernel without tracing, for a device without a
/// request queue, or after the trace buffer has overflowed.
class write_trace {
public:
  /// `disk`: its name in /sys/block.
  write_trace(std::string disk, uint64_t bytes);
  write_trace(const write_trace&) = delete;
  ~write_trace();

  /// As `block_source::mark_changes`.
  bool mark_writes(std::vector<bool>& blocks);

private:
  bool start();
  void drain();
  void take_line(std::string_view line);
  uint64_t sectors_counted() const;

  const std::string disk_;
  std::string instance_; // its directory in tracefs
  unique_fd pipe_, ended_;
  std::thread reader_;
  std::mutex lock_; // guards all below
  std::string partial_line_;
  std::vector<bool> written_;
  uint64_t sectors_expected_ = 0; // the counter at the last check, and all that was traced since
  bool has_gap_ = false;
};

} // namespace troupe
