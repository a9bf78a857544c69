#pragma once

#include "actors/operations/saga.hpp"

namespace troupe {

/// The sink that LXD's server keys loki.* describe. Clients can read it, but change it only through those keys.
inline constexpr const char* loki_sink_name = "server.loki";

/// Adds the creation, change or deletion of that sink to a change of the server's config.
outcome<void> plan_loki_sink(saga& plan, const services& with, const snapshot& records, const config_map& before,
                             const config_map& after);

} // namespace troupe
