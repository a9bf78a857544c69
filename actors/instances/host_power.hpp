#pragma once

#include "actors/messaging/services.hpp"

#include <set>

namespace troupe {

// Instances start and stop with the host, wave after wave (instance_waves.hpp). For the INSTANCES actor.

/// Of table::meta: who ran when the host was shut down, until the next daemon starts them.
inline constexpr const char* gone_down_key = "instances that went down with the host";

/// False while a pool of one of the instance's required disks is unavailable. `key`: PROJECT/NAME.
bool has_available_pools(const services& with, const std::string& key);

/// Whether a stopped instance only waits for its automatic start: after a boot of the host, or for the member's lease.
bool awaits_automatic_start(const snapshot& records, schema::InstanceSpec::Reader spec);

/// `cut_off`: those that ran when the host went down without a word. A start is tried three times, then a warning is
/// raised; the next daemon tries again.
void start_with_host(caf::event_based_actor* self, services& with, std::set<std::string> cut_off);
/// `then` runs when all are down. They are started again by the next daemon.
void stop_with_host(caf::event_based_actor* self, services& with, std::function<void()> then);

} // namespace troupe
