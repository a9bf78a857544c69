#include "runtime/test_points.hpp"

namespace troupe {

bool has_fault_points() { return false; }
bool fails_at_point(const std::string&) { return false; }
void jitter(unsigned, std::chrono::microseconds) {}

} // namespace troupe
