#pragma once

#include "cli/resources/kinds.hpp"

namespace troupe {

/// The hand-written commands, and for each kind list, show, create, edit, get, set, unset, rename (if it is renamable)
/// and delete. A hand-written command replaces the standard one of the same name.
std::vector<command> with_standard_commands(std::span<const command> written,
                                            std::span<const resource_kind* const> kinds);

/// The positionals of a standard command that name the ancestors and then the resource: "NETWORK", "NAME".
std::vector<std::string> name_arguments(const resource_kind& kind);

/// The resource of the command's kind that these positionals name.
outcome<resource> find_standard(const invocation& call);

/// The collection of this kind in the ancestors that the command line names; only `on` and `path` are set.
outcome<resource> find_collection(const resource_kind& kind, const invocation& call);

} // namespace troupe
