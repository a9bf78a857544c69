#pragma once

#include "actors/messaging/command.hpp"
#include "actors/messaging/services.hpp"

#include <functional>
#include <string>

namespace troupe {

/// What lxcfs shows has come, gone or begun anew: for the instances actor, which tells each instance's.
using lxcfs_changed = command<mail::LxcfsChanged>;

/// For the driver of containers: tells the administrator and the instances.
std::function<void(const std::string& problem)> tell_of_lxcfs(services& with);

} // namespace troupe
