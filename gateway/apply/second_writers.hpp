#pragma once

#include "gateway/apply/change_set.hpp"

namespace troupe {

/// Refuses to start an application beside its predecessor under another name, because both would write to the same
/// data or answer to the same DNS name. That happens after a service, its container or its stack was renamed. Other
/// instances may share a directory. Call it when the starts, deletions and unlisted resources are planned. Blocks.
outcome<void> check_no_second_writer(const api_session& session, const change_set& changes);

} // namespace troupe
