#pragma once

#include "messages/error.hpp"
#include "runtime/loop.hpp"

#include <functional>
#include <memory>
#include <vector>

namespace troupe {

/// Calls `changed` on the loop's thread when one of the paths appears or disappears, also together with its parent
/// directories. Destroying it ends the watch, from any thread.
class path_watch {
public:
  /// The paths are absolute. They are watched when this returns.
  static outcome<std::unique_ptr<path_watch>> start(loop& on, std::vector<std::string> paths,
                                                    std::function<void()> changed);
  ~path_watch();
  path_watch(const path_watch&) = delete;
  path_watch& operator=(const path_watch&) = delete;

  const std::vector<std::string>& paths() const;

private:
  struct data;
  path_watch(loop& on, std::shared_ptr<data> it);
  loop& on_;
  std::shared_ptr<data> data_;
};

} // namespace troupe
