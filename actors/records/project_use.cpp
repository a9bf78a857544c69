#include "actors/records/project_sums.hpp"

#include <algorithm>
#include <cstdint>

namespace troupe {
namespace {

// A sum that wrapped around would fit any limit.
void add_saturating(uint64_t& sum, uint64_t more) { sum += std::min(more, UINT64_MAX - sum); }

} // namespace

project_use& project_use::operator+=(const project_use& other) {
  for (auto& row : project_sums) add_saturating(this->*row.sum, other.*row.sum);
  for (auto& [pool, bytes] : other.pools) add_saturating(pools[pool], bytes);
  return *this;
}

project_use larger(const project_use& a, const project_use& b) {
  auto out = a;
  for (auto& row : project_sums) out.*row.sum = std::max(a.*row.sum, b.*row.sum);
  for (auto& [pool, bytes] : b.pools) out.pools[pool] = std::max(out.pools[pool], bytes);
  return out;
}

} // namespace troupe
