#pragma once

#include "messages/error.hpp"
#include "messages/unique_fd.hpp"

#include <chrono>
#include <memory>
#include <mutex>
#include <nlohmann/json.hpp>
#include <sys/types.h>

namespace troupe {

/// A program that makes the calls of a storage library, so that a call which hangs or crashes spares the daemon.
struct worker_program {
  const char* name;
  const char* silence;                // the error when it does not answer in time
  std::chrono::seconds start_time{0}; // is added to the deadline of the first call
};

/// One process of such a program. It is killed when this object ends.
class storage_worker {
public:
  static outcome<std::unique_ptr<storage_worker>> start(const worker_program& program);
  storage_worker(const worker_program& program, pid_t pid, unique_fd socket)
      : program_{program}, pid_{pid}, socket_{std::move(socket)} {}
  storage_worker(const storage_worker&) = delete;
  ~storage_worker();

  outcome<void> send(const nlohmann::json& request, int lock, int stream = -1);
  /// {"errno": N, "value": …}
  outcome<nlohmann::json> receive(std::chrono::milliseconds deadline);
  int socket() const { return socket_.get(); }

private:
  worker_program program_;
  pid_t pid_;
  unique_fd socket_;
};

/// Gives each call an idle worker, or a new one. A call that passes its deadline ends its worker. Thread-safe.
class worker_pool {
public:
  /// `is_spent` says from an answer that its worker must not be used again.
  explicit worker_pool(const worker_program& program, bool (*is_spent)(const nlohmann::json& answer) = nullptr)
      : program_{program}, is_spent_{is_spent} {}

  outcome<nlohmann::json> call(const nlohmann::json& request, int lock, std::chrono::seconds deadline);
  void end_idle();

private:
  const worker_program program_;
  bool (*const is_spent_)(const nlohmann::json& answer);
  std::mutex mutex_;
  std::vector<std::unique_ptr<storage_worker>> idle_;
};

} // namespace troupe
