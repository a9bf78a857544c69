#pragma once

#include "net/ovsdb/client.hpp"
#include "persist/store.hpp"

namespace troupe {

/// Adds the records and events for what OVN's health checks have found. `monitors`: the table Service_Monitor.
void plan_backend_health(batch& into, const snapshot& records, const ovsdb_rows& monitors);

} // namespace troupe
