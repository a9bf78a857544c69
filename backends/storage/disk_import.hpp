#pragma once

#include "backends/storage/storage_driver.hpp"
#include "messages/unique_fd.hpp"

namespace troupe {

/// Makes a volume that is a disk with the content of `file`, whatever that is, filled up to whole sectors of a CD.
/// `invalid`: there is none.
outcome<void> import_disk(storage_driver& driver, const volume_id& id, const unique_fd& file,
                          volume_request request = {});

} // namespace troupe
