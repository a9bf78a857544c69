#pragma once

#include <string>

namespace troupe {

class instance;

/// Handles what the QEMU driver reports of a VM (`machine_news`): updates warnings and conditions, and commits the
/// lifecycle event.
void handle_vm_event(instance& me, const std::string& kind, const std::string& detail);

} // namespace troupe
