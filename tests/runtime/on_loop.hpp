#pragma once

#include "runtime/loop.hpp"

#include <future>

namespace troupe {

/// Runs `work` on the loop's thread and waits for it.
template <class Work>
auto on(loop& l, Work work) {
  std::packaged_task<decltype(work())()> task{std::move(work)};
  auto result = task.get_future();
  l.post([&task] { task(); });
  return result.get();
}

} // namespace troupe
