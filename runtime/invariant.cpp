#include "runtime/invariant.hpp"

#include "runtime/log.hpp"

#include <cstdlib>

namespace troupe {

void check_invariant(bool holds, std::string_view statement) {
  if (holds) return;
  log().error("Internal error: an invariant is violated: {}", statement);
#ifndef __OPTIMIZE__
  log().flush();
  std::abort();
#endif
}

} // namespace troupe
