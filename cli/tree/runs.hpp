#pragma once

#include "cli/base/command.hpp"

namespace troupe {

outcome<void> run_image_tree(const invocation& call);
outcome<void> run_image_serve(const invocation& call);

} // namespace troupe
