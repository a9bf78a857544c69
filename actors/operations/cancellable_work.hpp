#pragma once

#include "actors/messaging/project_threads.hpp"
#include "backends/cancel_token.hpp"

#include <map>

namespace troupe {

/// The long blocking work of an actor's fibers, by operation. Destroying it cancels all of that work, because the
/// daemon's stop waits for the threads.
class cancellable_work {
public:
  cancellable_work() = default;
  cancellable_work(const cancellable_work&) = delete;
  cancellable_work& operator=(const cancellable_work&) = delete;
  ~cancellable_work() {
    for (const auto& [operation, token] : tokens_) token->cancel();
  }

  /// For a fiber: runs `work(token)` as `run_blocking_for` does. `operation` is empty for work without one.
  template <class Work>
  auto run(const std::string& operation, const std::string& project, blocking_pool& threads, Work work,
           const std::shared_ptr<cancel_token>& token = std::make_shared<cancel_token>()) {
    const auto entry = tokens_.emplace(operation, token);
    auto result = run_blocking_for(project, threads, [work = std::move(work), token] { return work(*token); });
    tokens_.erase(entry);
    return result;
  }

  void cancel(const std::string& operation) {
    for (auto [entry, end] = tokens_.equal_range(operation); entry != end; ++entry) entry->second->cancel();
  }

private:
  std::multimap<std::string, std::shared_ptr<cancel_token>> tokens_;
};

} // namespace troupe
