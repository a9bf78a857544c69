#pragma once

#include "actors/records/records.hpp"

namespace troupe {

/// Adds what Windows needs to be installed to a VM's own settings, if `effective` has image.os=Windows: devices that
/// need no drivers, and a TPM. What `effective` decides already stays. They are ordinary settings, so that VMs which
/// had that key before keep their hardware, and users can change each of them.
void add_windows_preset(const expansion& effective, config_map& own_config, device_map& own_devices);

} // namespace troupe
