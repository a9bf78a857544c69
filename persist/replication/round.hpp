#pragma once

#include "persist/replication/replica.hpp"

namespace troupe::replication {

/// What one write to the disk covers.
struct replica::round {
  std::vector<batch> batches{{}}; // the first one is the log's
  std::vector<outbox::answer> answers{nullptr};
  uint64_t applied = 0;                                  // the last entry; 0: none
  std::vector<std::pair<uint64_t, std::string>> members; // entries that change them
  std::optional<log_marker> marker;
  bool compares = false;       // the last entry asks for the hashes of the tables
  std::vector<size_t> unasked; // batches of other members, or of an earlier run
  uint64_t taken;              // the last decision about a proposal of this member

  explicit round(uint64_t taken_before) : taken{taken_before} {}
  void add(batch what, outbox::answer then) {
    batches.push_back(std::move(what));
    answers.push_back(std::move(then));
  }
};

} // namespace troupe::replication
