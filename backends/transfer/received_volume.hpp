#pragma once

#include "backends/image/backup_layout.hpp"
#include "messages/error.hpp"

#include <optional>
#include <string>

namespace troupe {

/// Validates the files of a volume that another server or a stream has filled. Changes nothing.
outcome<void> check_received(const std::string& directory, backup_kind kind);

/// Validates them, records how their IDs are stored, and removes LXD's backup.yaml, whose text it returns.
outcome<std::optional<std::string>> settle_received(const std::string& directory, backup_kind kind,
                                                    const std::string& idmap);

} // namespace troupe
