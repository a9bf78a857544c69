#pragma once

#include <source_location>
#include <stdexcept>
#include <string_view>

namespace troupe {

/// The start of the log line of a failed assertion. The tests look for it.
inline constexpr std::string_view invariant_log_prefix = "Internal error: an invariant is violated";

struct invariant_violation : std::logic_error {
  using logic_error::logic_error;
};

/// Asserts what only a bug of ours can make false. A failure is logged, and throws `invariant_violation`. That ends the
/// actor, which its parent restarts from the database, with a warning.
void check_invariant(bool holds, std::string_view statement,
                     std::source_location where = std::source_location::current());

/// How many assertions have failed in this process.
size_t violated_invariants();

} // namespace troupe
