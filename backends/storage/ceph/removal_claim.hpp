#pragma once

#include "backends/storage/ceph/ceph_calls.hpp"

#include <chrono>
#include <functional>

namespace troupe {

/// Runs `remove` unless another member is removing the image of that name, which is fault::busy. Two clients of librbd
/// that remove one image leave parts of it behind. A claim expires after `lifetime`, because its member may be lost.
outcome<void> with_removal_claim(ceph_calls& calls, const std::string& image, std::chrono::seconds lifetime,
                                 const std::function<outcome<void>()>& remove);

} // namespace troupe
