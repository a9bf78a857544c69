#pragma once

#include "cli/remote/remote.hpp"

namespace troupe {

/// Attaches to an instance's console until it stops or the user leaves. `type` "vga" shows a VM's screen, and any
/// other the serial console.
outcome<void> open_console(const remote& on, const std::string& instance, std::string_view type);

/// Serves a VM's SPICE display on a private socket, and runs a viewer on it. `begun` is the answer that began the
/// console operation. It ends with the viewer, with the operation, or at a signal.
outcome<void> show_screen(const remote& on, const nlohmann::json& begun, const std::string& title);

} // namespace troupe
