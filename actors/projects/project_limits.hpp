#pragma once

#include "actors/records/project_homes.hpp"
#include "actors/records/project_use.hpp"
#include "actors/records/records.hpp"
#include "messages/error.hpp"

#include <functional>
#include <map>
#include <string>
#include <string_view>

namespace troupe {

/// Whether the project has any limit at all.
bool is_limited(const config_map& project_config);

/// What one instance takes. fault::invalid: a limit of the project can only be kept if each instance has that key too.
outcome<project_use> use_of(const project_facts& in, schema::InstanceType type, const expansion& effective);
/// The same of an instance that is there: what has no countable value counts as nothing.
project_use countable_use(schema::InstanceType type, const expansion& effective);
/// What a custom volume takes. fault::invalid: a limit of the disk needs a "size" of it.
outcome<project_use> use_of_volume(const project_facts& in, std::string_view pool, const config_map& config);

/// fault::forbidden if a sum is over its limit; the sentence names the key.
outcome<void> check_limits(const project_facts& in, const project_use& sum);

/// Each limit's name without "limits.", its value (-1: none) and what of it is used. For GET /1.0/projects/NAME/state.
struct limit_state {
  std::string_view name;
  int64_t limit = -1;
  uint64_t usage = 0;
};
std::vector<limit_state> limit_states(const config_map& project_config, const project_use& sum);

// ---- what is in a project, and the rules it was let in by
//
// Who adds to a project judges by its rules (its config, the profiles it uses), who changes the rules judges what is in
// it. Each leaves a mark and commits only if the other's mark is what it was when it judged; so neither can slip
// through behind the other, and those who add do not hinder each other.

/// For a commit that adds to the project, judged on this snapshot.
void enter_project(batch& commit, const snapshot& judged_on, const project_facts& project);
/// For a commit that adds what no rule is about: only the project must stay as it is.
void keep_project(batch& commit, const snapshot& judged_on, std::string_view project);
/// For a commit that changes the rules of every project that has its profiles in `home` (and of `home` itself).
batch changed_rules(const snapshot& judged_on, std::string_view home);

/// For saga::admit of something that enters a project or grows: counts its `use` once more, as the limits may have been
/// lowered since it was `granted` its share. `name` is what use_of_project calls it; what it `had` before is never
/// refused. fault::busy: it needs more than was granted.
outcome<batch> admit_use(const snapshot& now, const project_facts& in, std::string_view name, const project_use& use,
                         const project_use& granted, const project_use& had = {});

/// The projects that use the profiles of `home`.
std::vector<std::string> projects_with_profiles_of(const snapshot& from, std::string_view home);

/// Whether a limit of the project counts the volumes in that pool.
bool limits_disks(const project_facts& in, std::string_view pool);
/// Refuses a pool that cannot limit the size of a file system volume, if a limit of the project relies on that.
outcome<void> check_sizes_enforced(const snapshot& records, const project_facts& in, std::string_view pool);

} // namespace troupe
