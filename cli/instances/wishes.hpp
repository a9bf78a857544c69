#pragma once

#include "cli/remote/remote.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

/// What -p, -c, -d, -s, -n, -t, --vm and --ephemeral ask of a new instance: the fields of the API that they set.
outcome<nlohmann::json> read_wishes(const invocation& call, const remote& on);

/// The devices of the --device options alone.
outcome<nlohmann::json> typed_devices(const invocation& call);

/// "limits.cpu=2", … as an object.
outcome<nlohmann::json> read_pairs(const invocation& call, const std::string& option);

} // namespace troupe
