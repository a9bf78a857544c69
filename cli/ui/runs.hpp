#pragma once

#include "cli/base/command.hpp"

namespace troupe {

struct remote;

outcome<void> run_ui(const invocation& call);
/// `troupe ui --link`: the way in for a browser on another device, by the server's own HTTPS listener.
outcome<void> print_device_link(const invocation& call, const remote& there);

} // namespace troupe
