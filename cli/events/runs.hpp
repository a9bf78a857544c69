#pragma once

#include "cli/base/command.hpp"

namespace troupe {

outcome<void> run_monitor(const invocation& call);
outcome<void> run_history(const invocation& call);
outcome<void> run_subscription_list(const invocation& call);
outcome<void> run_sink_list(const invocation& call);
outcome<void> run_sink_show(const invocation& call);
outcome<void> run_sink_create(const invocation& call);
outcome<void> run_sink_set(const invocation& call);
outcome<void> run_sink_dead_letters(const invocation& call);

outcome<void> run_sink_test(const invocation& call);

} // namespace troupe
