#pragma once

#include "messages/error.hpp"

#include <string_view>

namespace troupe::transfer {

/// An interrupted rsync leaves the file that it was receiving in a directory of this name (--partial-dir), beside the
/// file's place. This moves it to its place, where the next rsync builds on it. If a longer file is there already, the
/// rest of that file is appended first. Works on the working directory, and expects the confinement of confine.hpp.
outcome<void> place_unfinished_files(std::string_view directory_name);

} // namespace troupe::transfer
