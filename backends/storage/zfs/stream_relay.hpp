#pragma once

#include "messages/error.hpp"

#include <functional>
#include <span>
#include <string_view>

namespace troupe {

/// Passes on one stream of `zfs send` as if it were of the snapshot `name`, and of the same dataset as its base.
/// `zfs receive` takes the name from the stream, and wants a new dataset for the stream of a clone; our snapshots may
/// be shared under several names, and are in several datasets. The checksums that follow are computed again. `read`
/// fills its buffer completely or fails.
outcome<void> relay_zfs_stream(std::string_view name, const std::function<outcome<void>(std::span<char>)>& read,
                               const std::function<outcome<void>(std::string_view)>& write);

} // namespace troupe
