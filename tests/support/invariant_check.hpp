#pragma once

namespace troupe {

/// A test program fails at its exit if an assertion of the product has failed. Each call allows, and requires, one.
void expect_invariant_violation();

} // namespace troupe
