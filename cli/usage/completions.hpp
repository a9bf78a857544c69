#pragma once

#include "cli/remote/remote.hpp"

namespace troupe {

/// What a server knows that may complete a word of a command line. `typed` is the word so far, and may start with a
/// remote. The results are whole words, and not all start with `typed`. Nothing is returned if the server cannot be
/// asked.
using completions = std::vector<std::string>;

/// The names in a collection such as "/1.0/instances".
completions complete_name(const invocation& call, std::string_view collection, const std::string& typed);

/// The same on a given server, each with `prefix` before it.
completions names_in(const remote& on, const std::string& collection, const std::string& prefix);

/// Instances as "web/", or after that the entries of a directory in the instance.
completions complete_path(const invocation& call, const std::string& typed);

/// Instances, and other resources as KIND/NAME, for `history`.
completions complete_entity(const invocation& call, const std::string& typed);

/// Configuration keys for `get`, `set` and `unset` of a resource of `kind` ("instance", "storage-pool", "server").
/// `unset` gets only the keys that are set, and `set` gets each with "=".
completions complete_key(const remote_name& found, std::string_view collection, const std::string& kind,
                         std::string_view verb);

/// The devices of the instance or profile `name`; `expanded`: also those from an instance's profiles.
completions complete_device(const invocation& call, std::string_view collection, const std::string& name,
                            bool expanded);

/// The snapshots of an instance.
completions complete_snapshot(const invocation& call, const std::string& instance);

} // namespace troupe
