#pragma once

#include "actors/records/project_use.hpp"
#include "persist/index.hpp"

#include <set>

namespace troupe {

// The sums that a project's limits apply to, from the index. It groups the instances that have the same profiles and
// set the same limits themselves, and sums up their own values. A lookup adds the profiles' values once for each group,
// so the change of a profile leaves the index as it is.

/// What an instance or a custom volume contributes; nothing for other tables. Throws for a damaged record.
std::vector<index_entry> use_entries(table where, std::string_view key, std::string_view bytes);

/// `part` must be contained in `from`.
void subtract_use(project_use& from, const project_use& part);

/// The sum over the project's instances and custom volumes, without those that `left_out` names. The name of a volume
/// is "@POOL/NAME".
project_use use_of_project(const snapshot& records, std::string_view project,
                           const std::set<std::string>& left_out = {});

} // namespace troupe
