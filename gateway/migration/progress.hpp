#pragma once

#include "gateway/migration/transfer.hpp"

namespace troupe {

/// Shows the progress of a transfer in the metadata of its operation. A live migration's sender also reports to the
/// receiver, whose operation is the one that clients of a pull watch. Thread-safe.
class transfer_reporter : public std::enable_shared_from_this<transfer_reporter> {
public:
  transfer_reporter(const services& with, std::string operation, std::weak_ptr<transfer_link> link)
      : with_{with}, operation_{std::move(operation)}, link_{std::move(link)} {}

  /// For one thread at a time.
  transfer_progress of_bytes();
  /// Shows how the data travels, and why a faster way is not used.
  terms_sink of_terms();
  void show_memory(const std::string& instance, const memory_progress& now);
  /// The guest has just been paused, or its container stopped.
  void note_pause();
  /// Shows the time since then, if there was a pause.
  void show_downtime();
  /// What the sender has reported. It is not trusted.
  void take_report(const std::string& key, std::string text);

private:
  void show(const std::string& key, const std::string& text, uint64_t bytes = 0);

  const services& with_;
  const std::string operation_;
  const std::weak_ptr<transfer_link> link_;
  std::atomic<bool> shows_memory_{false};
  std::atomic<std::chrono::steady_clock::time_point> paused_at_{};
};

} // namespace troupe
