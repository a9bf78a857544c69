#include "runtime/jitter.hpp"

#include <cstdlib>
#include <random>
#include <thread>

namespace troupe {

void jitter(unsigned one_in, std::chrono::microseconds longest) {
  static const bool is_on = std::getenv("TROUPE_JITTER") != nullptr;
  if (!is_on) return;
  thread_local std::minstd_rand random{std::random_device{}()};
  if (random() % one_in == 0) std::this_thread::sleep_for(longest * std::uniform_real_distribution{}(random));
}

} // namespace troupe
