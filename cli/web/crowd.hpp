#pragma once

#include "messages/unique_fd.hpp"

#include <functional>
#include <vector>

namespace troupe {

class interrupt;

/// Accepts at `sockets`, which listen and do not block, until `stop` fires. `serve` gets each client's socket on a
/// thread of its own, so that none waits for another; so many at most, and the next waits for a place.
void serve_clients(const std::vector<int>& sockets, const interrupt& stop, const std::function<void(unique_fd)>& serve);

} // namespace troupe
