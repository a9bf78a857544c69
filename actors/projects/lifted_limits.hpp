#pragma once

#include "actors/records/project_homes.hpp"
#include "actors/records/records.hpp"

namespace troupe {

// Values that count for a project's limit, but that the host would not enforce. Earlier releases accepted them, so
// callers refuse only those that are new. All errors are fault::invalid.

/// Refuses a size of 0, which the storage drivers take as no limit, if the project limits the disks in that pool.
outcome<void> check_size_is_bounded(const project_facts& in, std::string_view pool, std::string_view size);
/// The same for the root disk of an instance.
outcome<void> check_root_is_bounded(const project_facts& in, const expansion& effective);
/// Refuses a container's soft memory limit if the project has limits.memory.
outcome<void> check_memory_is_bounded(const project_facts& in, schema::InstanceType type, const expansion& effective);

} // namespace troupe
