#include "cli/base/interrupt.hpp"
#include "cli/instances/runs.hpp"
#include "cli/instances/wait_for_state.hpp"

namespace troupe {

outcome<void> run_wait(const invocation& call) {
  auto timeout = call.number("--timeout", -1);
  if (!timeout) return tl::unexpected{timeout.error()};
  auto found = find_remote(call, call.text("INSTANCE"));
  if (!found) return tl::unexpected{found.error()};
  interrupt stop;
  return wait_for_state(found->on, stop, found->name, call.text("STATE"), *timeout, false);
}

} // namespace troupe
