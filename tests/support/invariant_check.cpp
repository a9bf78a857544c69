#include "tests/support/invariant_check.hpp"
#include "runtime/invariant.hpp"

#include <cstdio>
#include <cstdlib>

namespace troupe {
namespace {

size_t expected_violations = 0;

// A failed assertion only restarts its actor, which a test may not notice.
[[gnu::destructor]] void fail_after_violations() {
  if (violated_invariants() == expected_violations) return;
  std::fflush(stdout);
  std::fprintf(stderr, "%zu assertions of the product have failed, instead of %zu; see the log above\n",
               violated_invariants(), expected_violations);
  std::_Exit(1);
}

} // namespace

void expect_invariant_violation() { ++expected_violations; }

} // namespace troupe
