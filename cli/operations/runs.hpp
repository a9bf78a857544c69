#pragma once

#include "cli/base/command.hpp"

namespace troupe {

outcome<void> run_operation_list(const invocation& call);
outcome<void> run_operation_show(const invocation& call);
outcome<void> run_operation_wait(const invocation& call);
outcome<void> run_operation_cancel(const invocation& call);
outcome<void> run_operation_follow(const invocation& call);
outcome<void> run_operation_attach(const invocation& call);

} // namespace troupe
