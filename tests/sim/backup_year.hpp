#pragma once

#include <string>

namespace troupe::sim {

/// Daily backups of two servers in one repository. Returns the kinds of requests that have succeeded. Needs a
/// fiber.
std::string run_backup_year(int days);

} // namespace troupe::sim
