#pragma once

#include "actors/events/subscription.hpp"

#include <chrono>
#include <map>
#include <set>

namespace troupe {

/// Hands the deliveries of one durable subscription to its workers, until each is completed. One thread.
class work_queue {
public:
  using time = std::chrono::steady_clock::time_point;

  void join(uint64_t id, worker_options options, std::function<void(delivery)> deliver);
  /// Its deliveries go to the others.
  void leave(uint64_t id);
  /// In the order of the log.
  void add(const delivery& next);
  /// Also from a worker whose time is over. False: that number has not been delivered yet.
  bool complete(uint64_t id, uint64_t seq);
  /// After the worker's time is over, it only frees its capacity.
  void retry(uint64_t id, uint64_t seq, time at);
  /// Delivers what is due to workers with free capacity, the oldest first.
  void dispatch(time now);

  /// When `dispatch` has to be called again; nullopt: only after another call.
  std::optional<time> next_deadline() const;
  /// All up to this number is completed. nullopt: not even the first delivery.
  std::optional<uint64_t> completed_up_to() const;
  bool wants_more() const;
  /// Those that a worker has or has had.
  size_t unacknowledged() const;

private:
  static constexpr uint32_t repeats_max = 1024; // bounds the send queue of a worker that does not read

  struct item {
    delivery what;
    std::optional<uint64_t> before; // where the log was read up to
    uint64_t worker = 0;            // 0: none has it
    time deadline = {};
  };
  struct worker {
    worker_options options;
    std::function<void(delivery)> deliver;
    std::set<uint64_t> open = {}; // also those whose time is over, so that a hung worker gets no more
    uint32_t repeats = 0;         // of open ones, since its last answer

    void note_answer(uint64_t seq) {
      open.erase(seq);
      repeats = 0;
    }
    bool has_capacity() const { return open.size() < options.prefetch; }
  };
  void release(uint64_t seq, item& one);
  std::map<uint64_t, worker>::iterator next_free_worker(uint64_t seq);

  std::map<uint64_t, item> items_;
  std::set<uint64_t> ready_;
  std::set<std::pair<time, uint64_t>> deadlines_; // of the items that are not ready
  std::map<uint64_t, worker> workers_;
  std::optional<uint64_t> read_;
  uint64_t last_worker_ = 0;
  size_t bytes_ = 0;
};

} // namespace troupe
