#pragma once

#include "messages/error.hpp"
#include "runtime/loop.hpp"

namespace troupe {

/// Calls `then` once, on the loop: when a file in the directory is created or written after this call, when the time is
/// over, or when the returned function is called. A missing directory is awaited in its parent. Any thread.
/// All waits share one inotify instance, of which a user has only 128, and so they must all use the same loop.
outcome<std::function<void()>> await_directory_change(loop& on, const std::string& directory,
                                                      std::chrono::seconds patience, std::function<void()> then);

} // namespace troupe
