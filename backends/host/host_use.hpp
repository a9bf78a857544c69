#pragma once

#include <string>

namespace troupe {

/// How the host uses a PCI or USB device, or anything that is attached to it: "its interface eth1 has an address".
/// Empty: it does not. `device`: its directory in sysfs. Keyboards and mice do not count. Blocks, and looks at the open
/// files of all processes if the device has nodes.
std::string host_use_of(const std::string& device, const std::string& sys = "/sys");

/// Returns when udev has named and probed the devices that exist now, if the host has udev.
void await_udev();

} // namespace troupe
