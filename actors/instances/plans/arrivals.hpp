#pragma once

#include "actors/projects/instance_admission.hpp"

namespace troupe {

// What comes from another server or another day names things that may not be here.

/// Where an instance goes whose own pool is not here: the pool of the project's default profile, or the only one there
/// is. `own`, if it is here or nobody can tell: then the refusal names it.
std::string pool_for(const snapshot& records, const project_facts& in, const std::string& own);

/// Whether a snapshot can come along: its settings are judged as those of an instance, so that it can be restored.
/// Devices whose volume or network is not here give nobody anything, and who restores it is asked about all of them
/// again.
outcome<void> judge_snapshot(const snapshot& records, const instance_draft& of);

} // namespace troupe
