#pragma once

#include <string>

namespace troupe::compose {

// Valid names for Troupe. A name that is too long is cut, and ends with a hash of the whole.

std::string instance_name(const std::string& wanted);
std::string bridge_name(const std::string& wanted);
std::string volume_name(const std::string& wanted);
/// "mount-var-lib-data" for "mount" and "/var/lib/data". Different paths give different names.
std::string device_name(const std::string& kind, const std::string& path);

} // namespace troupe::compose
