#pragma once

#include "cli/base/command.hpp"

namespace troupe {

outcome<void> run_waitready(const invocation& call);
outcome<void> run_info(const invocation& call);
outcome<void> run_version(const invocation& call);
outcome<void> run_query(const invocation& call);
outcome<void> run_actors(const invocation& call);
outcome<void> run_trace(const invocation& call);

} // namespace troupe
