#pragma once

#include "actors/devices/node_device.hpp"
#include "actors/instances/host/instance_volumes.hpp"

namespace troupe {

/// What a running instance has beyond its record.
struct host_now {
  forwarders running;
  device_map devices; // with the nodes that were found for them
  instance_volumes volumes;
};

/// Applies the difference; what is as it should be is not touched. Answers with all that is there afterwards. On error
/// some of it was done: change back with `repair`. Blocks.
outcome<host_now> change_host(services& with, host_change what);

/// Prepares the devices and applies the firewall rules, before the driver starts the instance.
outcome<void> prepare_host(const expansion& effective, const std::string& table);
/// Takes the host's hardware that the devices need. `clear_host_of` gives it back, also after an error.
outcome<void> take_hardware(services& with, host_change what, boot_plan& plan);
/// After the start: claims the devices, and starts or adopts their helper processes.
outcome<forwarders> complete_host(services& with, host_change what);
/// Removes the firewall rules and releases the devices of an instance that no longer runs.
void clear_host_of(const expansion& last, const std::string& table);

inline bool has_forwarder(const config_map& device) { return device_type_of(device).has_helper(device); }
/// Starts or adopts the helper process of one device of a container. Blocks. `ended` is called on the loop's thread.
outcome<forwarder_ptr> start_forwarder(services& with, const live_instance& who, const expansion& live,
                                       const std::string& name, std::function<void()> ended);

} // namespace troupe
