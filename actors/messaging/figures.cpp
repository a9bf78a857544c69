#include "actors/messaging/figures.hpp"

namespace troupe {

void figures::operation_ended(const std::string& kind, bool succeeded, double seconds) {
  std::lock_guard guard{lock_};
  auto& sum = operations_[{kind, succeeded}];
  ++sum.count;
  sum.seconds += seconds;
}

figures::by_kind figures::operations() const {
  std::lock_guard guard{lock_};
  return operations_;
}

void figures::actor_restarted(const std::string& kind) {
  std::lock_guard guard{lock_};
  ++restarts_[kind];
}

std::map<std::string, uint64_t> figures::restarts() const {
  std::lock_guard guard{lock_};
  return restarts_;
}

} // namespace troupe
