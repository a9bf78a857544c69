#pragma once

#include "actors/records/records.hpp"

namespace troupe {

/// Gives the custom volumes among `devices`, of an instance of that project, the names that they got from renames
/// which are committed and not yet finished. Such a rename ends only after each running user has applied it to its live
/// devices, which therefore never differ from the record by the volume's name, and are not replugged.
void apply_volume_renames(const snapshot& records, std::string_view project, device_map& devices);

} // namespace troupe
