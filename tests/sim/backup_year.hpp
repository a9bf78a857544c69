#pragma once

#include <string>

namespace troupe::sim {

/// A year of daily backups of two servers in one repository. Returns the kinds of requests that have succeeded. Needs a
/// fiber.
std::string run_backup_year();

} // namespace troupe::sim
