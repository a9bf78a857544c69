#pragma once

#include "cli/base/questions.hpp"
#include "cli/init/standard.hpp"

namespace troupe {

/// Prints the server's disks that are writable, not mounted and without partitions.
void print_free_disks(const server& daemon);

/// Asks for the name, driver and location of a new pool. `dir`: the state directory, which would hold a loop file.
///
/// Scripts pipe their answers in a fixed order, so optional settings are asked for only on a terminal. In particular, a
/// piped "yes" that is meant for another question never wipes a disk.
outcome<pool_wish> ask_pool(questions& ask, const server& daemon, const surroundings& found, const std::string& dir);

} // namespace troupe
